package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/spf13/cobra"

	"ringlog/admin/doctor/gather"
	"ringlog/perf/lab"
	"ringlog/perf/scale"
	"ringlog/server"
)

type perfScale struct {
	*application
	options            scale.Options
	overrides          []string
	jsonPath, htmlPath string
}

func newPerfScale(app *application) *cobra.Command {
	s := perfScale{application: app}
	command := &cobra.Command{
		Use:   "scale [WORKLOAD]",
		Short: "Sweep shard counts on this machine and name the stage that saturates",
		Long: `Run a workload of perf run (default: bulk) at several shard counts, on temporary brokers that listen
on loopback, one per replica. Report throughput, bytes per broker CPU second, the stage that saturates
and the largest stage that cannot run in parallel. ringlog plan --measured reads the JSON report.

Each shard count takes about 30 s per round: two runs of 10 s, each after a warm-up of 5 s. Needs Linux.`,
		Example: `  ringlog perf scale --data-dir /mnt/nvme --html scale.html
  ringlog perf scale --shards 1,8 --replication-factor 3 --batch-bytes 16KiB --out scale.json`,
		Args: atMost("WORKLOAD"),
		RunE: app.runs(s.execute),
	}
	flags := command.Flags()
	flags.SortFlags = false
	flags.IntSliceVar(&s.options.Shards, "shards", nil, "shard `counts` (default: powers of two up to the cores, at least to 8)")
	flags.IntVar(&s.options.Rounds, "rounds", 3, "`number` of trials of each shard count")
	flags.StringVar(&s.options.Dir, "data-dir", "", "existing `directory` on the disk to measure (default: the temporary directory, else the current one)")
	flags.Int64Var(&s.options.DiskBytes, "disk-bytes", 16<<30, "stop if the brokers store more than this many `bytes`; retention keeps a quarter")
	flags.StringArrayVar(&s.options.Settings, "broker-set", nil, "setting for every broker, as `name=value` (repeatable)")
	workloadFlags(flags, &s.overrides)
	reportFlags(flags, &s.jsonPath, &s.htmlPath)
	return command
}

func (s *perfScale) execute(ctx context.Context, names []string) error {
	s.options.CPUQuota = gather.Facts(ctx, gather.Options{}).Processor.Quota
	if s.options.Shards == nil {
		s.options.Shards = scale.DefaultShards(int(scale.UsableCores(s.options.CPUQuota)))
	}
	if err := s.options.Prepare(append(names, "bulk")[0], s.overrides); err != nil {
		return usageErrorf("%w", err)
	}
	s.warnOfCaveats(s.options.Workload)
	if err := cmp.Or(checkSweepSettings(s.options.Settings, s.options.Workload.Replicas), checkNodeSettings(s.options.Settings)); err != nil {
		return usageErrorf("%w", err)
	}
	if err := checkReportPaths(append(names, s.options.Workload.PayloadFile), s.jsonPath, s.htmlPath); err != nil {
		return err
	}
	report, err := s.sweep(ctx)
	if err != nil {
		err = ownFailure(ctx, err, "")
	}
	if len(report.Points) == 0 {
		return err
	}
	page := report.Page()
	return errors.Join(err, lab.Save(s.jsonPath, report.WriteJSON), lab.Save(s.htmlPath, page.WriteHTML), s.print(report, func() {
		for _, section := range page.Sections {
			for _, figures := range section.Tables {
				s.printResults(figures, nil)
			}
			for _, plot := range section.Charts {
				fmt.Fprintln(s.output, plot.Text())
			}
			for _, line := range section.Text {
				fmt.Fprintln(s.output, printable(line))
			}
		}
	}))
}

func (s *perfScale) sweep(ctx context.Context) (report scale.Report, err error) {
	if runtime.GOOS != "linux" {
		return report, errors.New("perf scale needs Linux: it reads CPU and disk use from /proc")
	}
	ctx, progress, stop := s.progressUntilBrokenPipe(ctx)
	defer stop()
	options := s.options
	options.Progress = progress
	if options.Binary, err = os.Executable(); err != nil {
		return report, err
	}
	if options.Dir, err = makeClusterDirectory(options.Dir, "ringlog-scale-"); err != nil {
		return report, fmt.Errorf("create the brokers' directory; choose another with --data-dir: %w", err)
	}
	options.Progress("temporary data is in " + printable(options.Dir))
	report, err = scale.Sweep(ctx, options)
	report.Settings = nil // reports are shared
	for _, setting := range options.Settings {
		report.Settings = append(report.Settings, server.RedactSetting(setting))
	}
	return report, errors.Join(err, os.RemoveAll(options.Dir))
}
