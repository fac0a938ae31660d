package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/units"
	"ringlog/server"
)

func newClusterDev(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "dev",
		Short: "Run a cluster on this machine",
		Long: `Run a cluster of "ringlog serve" processes on loopback until interrupted. An existing data directory is resumed with its nodes and ports. A node that you kill stays down until you restart it; the others keep running.

Kafka ports count up from the base port, admin ports from base+20, peer ports from base+40 and native ports from base+60. Dedicated controllers have ids from 101 and take the last admin and peer ports. With --json, one line describes the nodes once they are ready; a node's "argv" restarts it and includes any secrets given with --set.`,
		Example: `  ringlog cluster dev
  ringlog cluster dev --controllers 3
  ringlog cluster dev --nodes 5 --data-dir ./five --base-port 19092
  ringlog cluster dev --set num.partitions=6 --set broker.rack=rack-{id} --json`,
		Args: exactly(),
	}
	var options devcluster.Options
	var memory string
	flags := command.Flags()
	flags.SortFlags = false
	flags.IntVarP(&options.Nodes, "nodes", "n", 3, "`number` of brokers")
	flags.IntVar(&options.Controllers, "controllers", 0, "`number` of dedicated controllers; with none, the brokers vote")
	flags.StringVar(&options.Dir, "data-dir", "./cluster-data", "`directory` for all nodes' data and logs")
	flags.IntVar(&options.BasePort, "base-port", 9092, "first `port` of the 100 that the cluster may use")
	flags.StringVar(&memory, "memory", "", "memory `size` to divide among the nodes (default: one broker's default)")
	flags.BoolVar(&options.Secure, "secure", false, "use TLS, SASL and ACLs, with a generated CA and admin user")
	nodeSettingsFlag(flags, &options)
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		if err := errors.Join(resumeLayout(&options, flags), divideMemory(&options, memory), options.Validate(), checkNodeSettings(options.Settings), checkDevRoles(options)); err != nil {
			return usageErrorf("%w", err)
		}
		return app.runDevCluster(ctx, options)
	})
	return command
}

func nodeSettingsFlag(flags *pflag.FlagSet, options *devcluster.Options) {
	flags.StringArrayVarP(&options.Settings, "set", "s", nil, "setting for every broker as `name=value`, where {id} is the node id; may be repeated")
}

// assignedSettings tie a node to its own cluster, directory and ports.
var assignedSettings = []string{"node.id", "broker.id", "data-dir", "log.dir", "log.dirs", "kafka-addr", "listeners",
	"admin-addr", "native-addr", "peer-addr", "peers", "controller.quorum.voters", "controller.quorum.bootstrap.servers"}

func checkNodeSettings(settings []string) error {
	var config server.Config
	for _, setting := range settings {
		name, value, found := strings.Cut(setting, "=")
		is := func(other string) bool { return settingKey(name) == settingKey(other) }
		switch {
		case !found:
			return fmt.Errorf("--set %q is not name=value", server.RedactSetting(setting))
		case slices.ContainsFunc(assignedSettings, is), strings.Contains(settingKey(name), "ADVERTISE"):
			return fmt.Errorf("cannot set %s: this command assigns it to each node", name)
		case is("metadata.log.dir") && !strings.Contains(value, "{id}"):
			return fmt.Errorf("cannot set %s: all nodes would share that directory; put {id} in the path", name)
		}
		if err := config.Set(name, strings.ReplaceAll(value, "{id}", "1")); err != nil {
			return err
		}
	}
	return nil
}

func checkDevRoles(options devcluster.Options) error {
	setsRoles := func(setting string) bool {
		name, _, _ := strings.Cut(setting, "=")
		return settingKey(name) == settingKey("process.roles")
	}
	if options.Controllers > 0 && slices.ContainsFunc(options.Settings, setsRoles) {
		return errors.New("cannot set process.roles: --controllers assigns it to each node")
	}
	return nil
}

func resumeLayout(options *devcluster.Options, flags *pflag.FlagSet) error {
	stored, err := devcluster.ReadLayout(options.Dir)
	if err != nil || stored.Nodes == 0 {
		return err
	}
	if !flags.Changed("nodes") {
		options.Nodes = stored.Nodes
	}
	if !flags.Changed("base-port") {
		options.BasePort = stored.BasePort
	}
	if !flags.Changed("controllers") {
		options.Controllers = stored.Controllers
	}
	if options.Controllers != stored.Controllers {
		return fmt.Errorf("%s holds a cluster with --controllers %d; use that value or another --data-dir", options.Dir, stored.Controllers)
	}
	if options.Nodes < stored.Nodes || options.BasePort != stored.BasePort {
		return fmt.Errorf("%s holds a cluster with --nodes %d --base-port %d; use those values or another --data-dir", options.Dir, stored.Nodes, stored.BasePort)
	}
	return nil
}

func divideMemory(options *devcluster.Options, memory string) (err error) {
	if memory == "" {
		var single server.Config
		single.EnsureDefaults()
		options.MemoryBytes = max(single.MemoryBytes, int64(options.Nodes)*devcluster.NodeMemoryMin)
	} else if options.MemoryBytes, err = units.Bytes(memory); err != nil {
		return fmt.Errorf("--memory: %w", err)
	}
	return nil
}

func (app *application) runDevCluster(ctx context.Context, options devcluster.Options) (err error) {
	if options.Binary, err = os.Executable(); err != nil {
		return err
	}
	signal.Ignore(syscall.SIGPIPE) // a script may read the first line and close the pipe
	exits := make(chan string, options.Nodes+options.Controllers)
	options.OnExit = func(n *devcluster.Node, err error) {
		exits <- fmt.Sprintf("%v\n%s", err, restartHint(n.Argv))
	}
	cluster, err := devcluster.New(options)
	if err != nil {
		return &failure{exitFailed, err, "stop the process that uses the port, or choose another --base-port"}
	}
	if !app.json {
		fmt.Fprintf(app.errorOutput, "Starting %s in %s\n", count(options.Nodes+options.Controllers, "node"), options.Dir)
	}
	if err := cluster.Start(ctx); err != nil {
		return ownFailure(ctx, err, "")
	}
	app.jsonLines = true
	if err = (devcluster.Layout{Nodes: options.Nodes, BasePort: options.BasePort, Controllers: options.Controllers}).Write(options.Dir); err == nil {
		err = app.print(cluster, func() { app.printDevCluster(cluster, options.Settings) })
	}
	for err == nil && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case message := <-exits:
			fmt.Fprintln(app.errorOutput, message)
		}
	}
	return errors.Join(err, cluster.Stop())
}

// restartHint returns a node's command line without the secrets in its settings.
func restartHint(argv []string) string {
	shown := slices.Clone(argv)
	for i := 1; i < len(argv); i++ {
		if argv[i-1] == "--set" {
			shown[i] = server.RedactSetting(argv[i])
		}
	}
	hint := "restart it with: " + commandLine(shown)
	if !slices.Equal(shown, argv) {
		hint = "fill in the hidden values and " + hint
	}
	return hint
}

// ownFailure reports an error of a cluster that this command started, without advice about --brokers.
func ownFailure(ctx context.Context, err error, hint string) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return &failure{exitFailed, err, hint}
}

func (app *application) printDevCluster(cluster *devcluster.Cluster, settings []string) {
	rows := [][]string{{"NODE", "PID", "KAFKA", "NATIVE", "ADMIN", "LOG"}}
	for _, n := range cluster.Nodes {
		rows = append(rows, []string{fmt.Sprint(n.ID), fmt.Sprint(n.PID), n.Kafka, n.Native, n.Admin, n.Log})
	}
	table(app.output, rows)
	if len(cluster.Controllers) > 0 {
		rows = [][]string{{"CONTROLLER", "PID", "PEER", "ADMIN", "LOG"}}
		for _, n := range cluster.Controllers {
			rows = append(rows, []string{fmt.Sprint(n.ID), fmt.Sprint(n.PID), n.Peer, n.Admin, n.Log})
		}
		fmt.Fprintln(app.output)
		table(app.output, rows)
	}
	scheme := "http"
	if slices.ContainsFunc(settings, adminUsesTLS.MatchString) {
		scheme = "https"
	}
	fmt.Fprintf(app.output, "\nWeb console: %s://%s/ui/\n", scheme, cluster.Nodes[0].Admin)
	if cluster.ClientConfig != "" {
		fmt.Fprintf(app.output, "Log in as admin, with the password in %s\n", cluster.ClientConfig)
	}
	fmt.Fprintf(app.output, "\nThe cluster is ready; Ctrl-C stops it. In another terminal:\n  export RINGLOG_BROKERS=%s RINGLOG_ADMIN=%s\n",
		strings.Join(cluster.Brokers(), ","), cluster.Nodes[0].Admin)
	if cluster.ClientConfig != "" {
		fmt.Fprintf(app.output, "  export RINGLOG_COMMAND_CONFIG=%s\n", commandLine([]string{cluster.ClientConfig}))
	}
	fmt.Fprintln(app.output, "  ringlog cluster status")
}

var adminUsesTLS = regexp.MustCompile(`(?i)^listener\.security\.protocol\.map=.*\bADMIN:(SASL_)?SSL`)

var plainShellWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// commandLine quotes argv for a POSIX shell.
func commandLine(argv []string) string {
	words := slices.Clone(argv)
	for i, word := range words {
		if !plainShellWord.MatchString(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}
