package main

import (
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"ringlog/admin/doctor/gather"
	"ringlog/internal/base/units"
	"ringlog/perf/lab"
	"ringlog/perf/niclab"
)

type perfNIC struct {
	*application
	options            niclab.Options
	jsonPath, htmlPath string
}

func newPerfNIC(app *application) *cobra.Command {
	n := perfNIC{application: app}
	command := &cobra.Command{
		Use:   "nic [WORKLOAD]",
		Short: "Compare 1 and 10 Gbps links, or limited volumes, on this machine",
		Long: `Start temporary brokers, one per replica, on limited links or volumes. Report the highest rate at which
consumers keep up, what limited it, and the prediction of ringlog plan. Without arguments, compare
1 and 10 Gbps with durable 1,000-byte records and 0 and 3 consumer groups, in about two minutes.

WORKLOAD is a workload of perf run. If it has a rate, it runs at that rate; --rate 0 searches instead.

Needs Linux, root, iproute2, and space for several seconds of writes at the disk's full speed.
The machine's own interfaces and disks keep their settings.`,
		Example: `  ringlog perf nic --html nic.html
  ringlog perf nic million --nic 10Gbps,25Gbps --replication-factor 3
  ringlog perf nic orders --rate 0 --disk-throughput 125MB/s --disk-iops 3000`,
		Args: atMost("WORKLOAD"),
		RunE: app.runs(n.execute),
		PreRunE: func(command *cobra.Command, _ []string) error {
			if flags := command.Flags(); !n.options.Volume.Limited() && (flags.Changed("disk-bytes") || flags.Changed("file-system")) {
				return usageErrorf("--disk-bytes and --file-system need --disk-throughput or --disk-iops")
			}
			return nil
		},
	}
	flags, o := command.Flags(), &n.options
	flags.SortFlags = false
	flags.Func("nic", "link `speeds` of each broker, or unlimited (default: 1Gbps,10Gbps; with a limited volume, unlimited)", n.addSpeeds)
	flags.Func("disk-throughput", "give each broker a volume that is limited to this `rate`, such as 125MB/s", func(text string) (err error) {
		o.Volume.BytesPerSecond, err = units.BytesPerSecond(text)
		return err
	})
	flags.Int64Var(&o.Volume.OperationsPerSecond, "disk-iops", 0, "give each broker a volume that is limited to this `number` of operations per second")
	flags.Int64Var(&o.Volume.Bytes, "disk-bytes", 8<<30, "size of a limited volume, in `bytes` of memory")
	flags.StringVar(&o.Volume.FileSystem, "file-system", "ext4", "file system `type` of a limited volume: ext4 or xfs")
	flags.IntSliceVar(&o.Replicas, "replication-factor", nil, "replication `factors` (default: 1, or the workload's)")
	flags.IntSliceVar(&o.Groups, "groups", nil, "`numbers` of consumer groups (default: 0,3, or the workload's)")
	flags.StringSliceVar(&o.Congestion, "congestion", []string{"reno"}, "TCP congestion control `algorithms`; bbr/reno is BBR on the brokers and Reno on the clients")
	overrideFlag(flags, &o.Overrides, "rate", "rates=%s", "offered `records` per second, or a comma-separated list; 0 searches for the highest")
	overrideFlag(flags, &o.Overrides, "set", "%s", "override any workload key, as `key=value` (repeatable)")
	flags.DurationVar(&o.Duration, "duration", 0, "measured `duration` of each run, after a warm-up of half as long (default: 3s, or the workload's)")
	flags.IntVar(&o.Rounds, "rounds", 1, "`number` of repetitions of the calibration and of every row")
	flags.StringVar(&o.Dir, "data-dir", "/var/tmp", "existing `directory` on the disk to measure")
	reportFlags(flags, &n.jsonPath, &n.htmlPath)
	return command
}

func (n *perfNIC) addSpeeds(list string) error {
	speeds, err := units.List(list)
	for _, speed := range speeds {
		var bits float64
		if speed != "unlimited" {
			if bits, err = units.LinkSpeed(speed); err != nil {
				return err
			}
		}
		n.options.Gbps = append(n.options.Gbps, bits/1e9)
	}
	return err
}

func (n *perfNIC) execute(ctx context.Context, names []string) error {
	n.options.Workload = append(names, "")[0]
	if err := n.options.Prepare(); err != nil {
		return usageErrorf("%w", err)
	}
	if err := checkReportPaths(append(names, n.options.PayloadFile()), n.jsonPath, n.htmlPath); err != nil {
		return err
	}
	report, err := n.measure(ctx)
	if err != nil {
		err = ownFailure(ctx, err, "")
	}
	if len(report.Rows) == 0 {
		return err
	}
	return errors.Join(err, lab.Save(n.jsonPath, report.WriteJSON), lab.Save(n.htmlPath, report.Page().WriteHTML),
		n.print(report, func() { n.printResults(report.Summary(), report.Remarks()) }))
}

func (n *perfNIC) measure(ctx context.Context) (report niclab.Report, err error) {
	if n.options.Binary, err = os.Executable(); err != nil {
		return report, err
	}
	n.options.MemoryLimit = gather.Memory().GroupBytes
	if err := n.options.Isolate(); err != nil {
		return report, err
	}
	ctx, progress, stop := n.progressUntilBrokenPipe(ctx)
	defer stop()
	n.options.Progress = func(status string) { progress(printable(status)) }
	return niclab.Run(ctx, n.options)
}
