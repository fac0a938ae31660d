package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ringlog/admin/drill"
	"ringlog/admin/drill/devcluster"
)

var drillAcks = map[string]drill.Acks{
	"all": drill.AcksAll, "-1": drill.AcksAll, "leader": drill.AcksLeader, "1": drill.AcksLeader, "none": drill.AcksNone, "0": drill.AcksNone,
}

func newDrill(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "drill FAULT",
		Short: "Apply a fault to a throwaway cluster and report what was lost",
		Long: `Start three brokers in a temporary directory, apply a fault under load, and check every record. No other cluster is contacted. FAULT is one of:

  kill-leader         kill -9 a partition leader
  kill-controller     kill -9 the controller
  pause               freeze a leader with SIGSTOP
  partition           cut a leader off from its peers, but not from clients
  firewall-leader     cut a leader off from its followers, but not from a dedicated controller
  corrupt-replicas    flip a bit in each replica of a partition, in different batches
  restore-stale-node  kill -9 every broker and restore one from an older snapshot
  lose-majority       erase two disks and rebuild the cluster with cluster recover
  rolling-restart     stop and restart each broker in turn
  region-failover     kill -9 every broker and fail over to a second cluster that mirrors them

The exit code is 1 if a guarantee of the chosen --acks was broken; data and logs are then kept. With --acks leader or none, lost and duplicated records are reported but allowed. So they are in region-failover, because mirroring is asynchronous.`,
		Example: `  ringlog drill kill-leader
  ringlog drill partition --acks leader --base-port 19092
  ringlog drill pause --set broker.session.timeout.ms=3000 --json`,
		Args:      exactly("FAULT"),
		ValidArgs: slices.Sorted(slices.Values(append(slices.Collect(maps.Keys(drill.Scenarios)), drill.RegionFailoverName))),
	}
	var options drill.Options
	acks := command.Flags().StringP("acks", "a", "all", "acknowledgement `level`: all, leader (1) or none (0)")
	command.Flags().Int32VarP(&options.Partitions, "partitions", "p", 6, "`number` of partitions, each with three replicas")
	command.Flags().IntVar(&options.Cluster.BasePort, "base-port", 0, "first `port` of the 100 that the cluster may use (default: a free range from 7100)")
	command.Flags().StringVar(&options.Cluster.Dir, "data-dir", "", "`directory` in which to create the cluster's own (default: the temporary directory, else the current one)")
	nodeSettingsFlag(command.Flags(), &options.Cluster)
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		options.Acks = drillAcks[*acks]
		switch err := checkNodeSettings(options.Cluster.Settings); {
		case err != nil:
			return usageErrorf("%w", err)
		case !slices.Contains(command.ValidArgs, arguments[0]):
			return usageErrorf("unknown fault %q; choose one of %s", arguments[0], strings.Join(command.ValidArgs, ", "))
		case options.Acks == "":
			return usageErrorf("--acks must be all, leader or none, not %q", *acks)
		case options.Acks != drill.AcksAll && arguments[0] == drill.RegionFailoverName:
			return usageErrorf("%s needs --acks all", arguments[0])
		case options.Partitions < 1 || options.Partitions > 10_000:
			return usageErrorf("--partitions must be between 1 and 10000, not %d", options.Partitions)
		case options.Cluster.BasePort < 0 || options.Cluster.BasePort > 1<<16-devcluster.Ports:
			return usageErrorf("--base-port must be between 1 and %d, not %d", 1<<16-devcluster.Ports, options.Cluster.BasePort)
		}
		return app.runDrill(ctx, arguments[0], options)
	})
	return command
}

type drillReport struct {
	Drill string `json:"drill"`
	drill.Report
}

func (app *application) runDrill(ctx context.Context, name string, options drill.Options) (err error) {
	if options.Cluster.Binary, err = os.Executable(); err != nil {
		return err
	}
	if options.Cluster.Dir, err = makeClusterDirectory(options.Cluster.Dir, "ringlog-drill-"); err != nil {
		return fmt.Errorf("creating the cluster's directory; choose another with --data-dir: %w", err)
	}
	options.Cluster.Nodes = drill.Replicas
	options.Log = func(event string) {
		if !app.json || app.terminal {
			fmt.Fprintln(app.errorOutput, event)
		}
	}
	execute := drill.Scenarios[name].Execute
	if name == drill.RegionFailoverName {
		execute = drill.RegionFailover
	}
	report, err := execute(ctx, options)
	if err == nil {
		err = app.print(drillReport{name, report}, func() { app.printDrill(report) })
	}
	if report.Violated() {
		err = errors.New("the cluster broke a guarantee:\n" + strings.Join(report.Examples, "\n"))
	}
	if err != nil && ctx.Err() == nil {
		if os.Remove(options.Cluster.Dir) == nil { // it is empty: no node has started
			return ownFailure(ctx, err, "choose free ports with --base-port")
		}
		return ownFailure(ctx, err, "data and logs are kept in "+options.Cluster.Dir)
	}
	return errors.Join(ctx.Err(), os.RemoveAll(options.Cluster.Dir))
}

// makeClusterDirectory creates a new directory in parent. The container image has no temporary directory.
func makeClusterDirectory(parent, pattern string) (string, error) {
	dir, err := os.MkdirTemp(parent, pattern)
	if err != nil && parent == "" {
		return os.MkdirTemp(".", pattern)
	}
	return dir, err
}

func (app *application) printDrill(r drill.Report) {
	fmt.Fprintf(app.output, "acknowledged  %d of %d\nlost          %d\nduplicated    %d\nunavailable   %.2f s\n",
		r.Acknowledged, r.Sent, r.Lost, r.Duplicated, r.UnavailableSeconds)
	if r.Repeated != nil {
		fmt.Fprintf(app.output, "repeated      %d\nMirroring is asynchronous: a failover loses the newest records, and consumers repeat some. A planned promote does neither.\n", *r.Repeated)
	} else if r.Lost+r.Duplicated > 0 && !r.Violated() {
		fmt.Fprintf(app.output, "acks=%s allows this; acks=all with an idempotent producer prevents it.\n", r.Acks)
	}
}
