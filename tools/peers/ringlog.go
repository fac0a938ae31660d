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
	"slices"
	"strings"

	"ringlog/internal/bench/lab"
)

func (o *options) buildRinglog(ctx context.Context) (err error) {
	if o.ringlog.binary == "" {
		o.ringlog.binary = "bin/ringlog"
		log.Print("building ", o.ringlog.binary)
		_, err = output(exec.CommandContext(ctx, "go", "build", "-o", o.ringlog.binary, "./cmd/ringlog"))
	}
	o.baseline.binary = cmp.Or(o.baseline.binary, o.ringlog.binary)
	return err
}

func startCandidate(settings ...string) func(context.Context, *cluster) error {
	return func(ctx context.Context, c *cluster) error {
		return build{c.options.ringlog.binary, slices.Concat(c.options.ringlog.settings, settings)}.start(ctx, c)
	}
}

func startBaseline(ctx context.Context, c *cluster) error { return c.options.baseline.start(ctx, c) }

func startBare(_ context.Context, c *cluster) error {
	c.target.Driver, c.version = lab.Bare{Binary: c.options.ringlog.binary, DataDir: c.dir}, "ringlog perf bare"
	return nil
}

func (b build) start(ctx context.Context, c *cluster) error {
	version, err := output(exec.CommandContext(ctx, b.binary, "version"))
	if err != nil {
		return err
	}
	c.version = strings.Join(append(strings.Fields(version), b.settings...), " ")
	flags := []string{"--data-dir", filepath.Join(c.dir, "data"), "--set", retentionCheck}
	for _, setting := range slices.Concat(b.settings, c.tlsSettings) {
		flags = append(flags, "--set", setting)
	}
	if c.nodes > 1 {
		err = b.startDevCluster(c, flags)
	} else {
		c.target.Brokers = []string{c.address(0)}
		err = c.spawn(c.log, b.binary, append([]string{"serve", "--kafka-addr", c.listener(0), "--admin-addr", c.address(1)}, flags...)...)
	}
	if err != nil {
		return err
	}
	return c.awaitReady(ctx)
}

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
			PID   int
			Kafka string
		}
	}
	if err := json.NewDecoder(reader).Decode(&ready); err != nil {
		return fmt.Errorf("cluster dev did not become ready: %w", err)
	}
	c.target.PIDs = nil // measure the brokers, not their supervisor
	for _, node := range ready.Nodes {
		c.target.PIDs, c.target.Brokers = append(c.target.PIDs, node.PID), append(c.target.Brokers, node.Kafka)
	}
	return nil
}
