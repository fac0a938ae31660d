package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ringlog/perf"
	"ringlog/perf/lab"
)

// ringlogRetentionCheck frees one segment at a time. A log keeps one spare file and unlinks any others.
const ringlogRetentionCheck = "log.retention.check.interval.ms=200"

// buildRinglog measures a copy of what make builds. After the restart in a private network, the copy exists.
func (o *options) buildRinglog(ctx context.Context) (err error) {
	if o.ringlog.binary == "" {
		if o.ringlog.binary, err = filepath.Abs(filepath.Join(o.out, "ringlog")); err == nil && currentNetwork() == nil {
			log.Print("building Ringlog")
			_, err = output(exec.CommandContext(ctx, "sh", "-c", `make build && install bin/ringlog "$0"`, o.ringlog.binary))
		}
	}
	return err
}

func startCandidate(settings ...string) func(context.Context, *cluster) error {
	return func(ctx context.Context, c *cluster) error {
		return build{c.options.ringlog.binary, slices.Concat(c.options.ringlog.settings, settings)}.start(ctx, c)
	}
}

func startBaseline(ctx context.Context, c *cluster) error {
	o := c.options
	return build{cmp.Or(o.baseline.binary, o.ringlog.binary), o.baseline.settings}.start(ctx, c)
}

func startBare(history perf.History) func(context.Context, *cluster) error {
	return func(_ context.Context, c *cluster) error {
		server := perf.BareServerOptions{DataDir: c.dir, History: history, FileBytes: pick[int64](c.options.profile, 16<<20, 1<<30, 1<<30)}
		if history == perf.Fresh { // allocated before the run, where it costs nothing
			server.FileBytes *= 8
		}
		c.target.Driver = lab.Bare{Binary: c.options.ringlog.binary, Server: server}
		return nil
	}
}

func (b build) start(ctx context.Context, c *cluster) (err error) {
	if b.binary != c.options.ringlog.binary {
		c.version = "the binary " + filepath.Base(b.binary)
	}
	dataDir := filepath.Join(c.dir, "data")
	for node := range c.nodes {
		dir := dataDir
		if c.nodes > 1 {
			dir = filepath.Join(dataDir, fmt.Sprint("node-", node+1))
		}
		if err := c.placeOnVolume(node, dir); err != nil {
			return err
		}
	}
	flags := []string{"--data-dir", dataDir, "--set", ringlogRetentionCheck, "--set", promptGroups}
	setsMemory := slices.ContainsFunc(b.settings, func(s string) bool { return strings.HasPrefix(s, "memory=") })
	if c.volumeDirs != nil && !setsMemory && !c.options.defaultMemory {
		flags = append(flags, "--memory", volumeBrokerMemory, "--set", prefault)
	}
	for _, setting := range slices.Concat(b.settings, c.tlsSettings) {
		flags = append(flags, "--set", setting)
	}
	if c.nodes > 1 {
		err = b.startDevCluster(c, flags)
	} else {
		c.target.Brokers = []string{c.address(0)}
		if c.tlsSettings == nil {
			c.target.NativeBrokers = []string{c.address(2)}
			flags = append(flags, "--native-addr", c.address(2))
		}
		err = c.spawn(c.log, b.binary, append([]string{"serve", "--kafka-addr", c.listener(0), "--admin-addr", c.address(1)}, flags...)...)
	}
	if err != nil {
		return err
	}
	if err := c.awaitReady(ctx); err != nil {
		return err
	}
	text, err := os.ReadFile(c.log.Name())
	for _, logged := range loggedChoices {
		if choice := logged.Find(text); choice != nil {
			c.version = strings.TrimPrefix(c.version+", "+string(choice), ", ")
		}
	}
	return err
}

var loggedChoices = []*regexp.Regexp{regexp.MustCompile(`\bshards=\d+`), regexp.MustCompile(`\bengine=\w+`)}

func (b build) startDevCluster(c *cluster, flags []string) error {
	reader, writer, err := os.Pipe()
	if err != nil {
		return err
	}
	context.AfterFunc(c.alive, func() { reader.Close() })
	err = c.spawn(writer, b.binary, append([]string{"cluster", "dev", "--json", "--nodes", fmt.Sprint(c.nodes), "--base-port", fmt.Sprint(c.port)}, flags...)...)
	writer.Close()
	if err != nil {
		return err
	}
	var ready struct {
		Nodes []struct {
			PID    int
			Kafka  string
			Native string
			Argv   []string
		}
	}
	if err := json.NewDecoder(reader).Decode(&ready); err != nil {
		return fmt.Errorf("cluster dev did not become ready: %w", err)
	}
	c.target.PIDs, c.commands = nil, nil // measure the brokers, not their supervisor
	for _, node := range ready.Nodes {
		c.target.PIDs, c.target.Brokers = append(c.target.PIDs, node.PID), append(c.target.Brokers, node.Kafka)
		c.target.NativeBrokers = append(c.target.NativeBrokers, node.Native)
		c.commands = append(c.commands, node.Argv)
	}
	return nil
}

// exampleCommand runs the example in dir with its frontend on the cluster's first port, and Kafka's protocol on the second.
func (c *cluster) exampleCommand(dir string) (program string, arguments []string, err error) {
	program, err = c.options.programPath(dir)
	dataDir := filepath.Join(c.dir, "data")
	if err := cmp.Or(err, c.placeOnVolume(0, dataDir)); err != nil {
		return "", nil, err
	}
	arguments = []string{"-addr", c.address(0), "data-dir=" + dataDir, "kafka-addr=" + c.address(1), "admin-addr=" + c.address(2)}
	if c.volumeDirs != nil {
		arguments = append(arguments, "memory="+volumeBrokerMemory, prefault)
	}
	return program, append(arguments, c.options.ringlog.settings...), nil
}
