package main

import (
	"context"

	"github.com/spf13/cobra"

	"ringlog/perf"
	"ringlog/perf/lab"
)

func newPerfBare(app *application) *cobra.Command {
	var (
		options perf.BareOptions
		acks    string
		history = string(perf.Recycled)
		serving bool
	)
	command := &cobra.Command{
		Use:   "bare",
		Short: "Measure a minimal server with the same durability, as a baseline",
		Long: `Run the load of perf produce against a minimal server that only checksums, writes and acknowledges
batches with the same durability. It is the baseline for a broker on this machine. The server runs
in a separate process and uses temporary files in --data-dir.`,
		Example: `  ringlog perf bare --data-dir ./data --connections 16 --partitions 12
  ringlog perf bare --data-dir ./data --durability written --json`,
		Args: exactly(),
	}
	loadFlags(command, &options.Load)
	flags := command.Flags()
	flags.Lookup("partitions").Usage = "`number` of partitions, each a file"
	flags.Lookup("connections").Usage = "`number` of connections"
	flags.StringVar(&acks, "acks", "all", "required `acks`: all, leader or none")
	flags.StringVar(&options.Server.DataDir, "data-dir", "./data", "`directory` on the disk to measure")
	flags.StringVar(&options.Server.Disk, "io", "auto", "I/O `backend`: auto, uring, portable or, if built with that tag, giouring")
	flags.Int64Var(&options.Server.FileBytes, "file-bytes", 1<<30, "total file size, in `bytes`; writes wrap around")
	flags.StringVar(&history, "history", history, "initial `state` of the files: recycled (written once), prepared (only allocated) or new (they grow by --file-bytes and never wrap)")
	flags.BoolVar(&serving, "serve", false, "run the baseline server, controlled through standard input and output")
	_ = flags.MarkHidden("serve") // fails only for a flag that is not there
	command.RunE = app.runs(func(ctx context.Context, _ []string) (err error) {
		if serving {
			return perf.ServeBare(ctx, app.input, app.output)
		}
		if options.Acks, err = acksNamed(acks); err != nil {
			return err
		}
		app.noteLoadZeros(command, &options.Load)
		app.noteZeros(command, "file-bytes")
		options.Server.DataDir = app.chooseDirToMeasure(ctx, command)
		options.Server.History = perf.History(history)
		options.EnsureDefaults()
		if err := options.Validate(); err != nil {
			return usageErrorf("%w", err)
		}
		if err := options.Server.Validate(); err != nil {
			return usageErrorf("%w", err)
		}
		return app.measureLoad(ctx, "bare", &options.Load, lab.OnDirectory(options.Server.DataDir, func(ctx context.Context) (perf.Report, error) {
			return perf.Bare(ctx, options)
		}))
	})
	return command
}

func newPerfDevice(app *application) *cobra.Command {
	var (
		options perf.DeviceOptions
		history = string(perf.Recycled)
		flush   = string(perf.FlushGroup)
	)
	options.EnsureDefaults()
	command := &cobra.Command{
		Use:   "device",
		Short: "Measure disk write and fsync performance",
		Long: `Measure fixed-size writes from one thread to temporary files in --data-dir. With --flush group,
fsyncs run back to back as in the broker, and a write counts when an fsync has covered it. With
each, every write has its own fsync; with none, there is no fsync.`,
		Example: `  ringlog perf device --data-dir ./data
  ringlog perf device --data-dir ./data --flush each --chunk-bytes 4096 --depth 1
  ringlog perf device --data-dir ./data --history prepared --json`,
		Args: exactly(),
	}
	flags := command.Flags()
	flags.SortFlags = false
	flags.StringVar(&options.DataDir, "data-dir", "./data", "`directory` on the disk to measure")
	flags.StringVar(&options.Disk, "io", options.Disk, "I/O `backend`: auto, uring, portable or, if built with that tag, giouring")
	flags.StringVar(&flush, "flush", flush, "`when` to fsync: group, each or none")
	flags.IntVar(&options.ChunkBytes, "chunk-bytes", options.ChunkBytes, "size of a write, in `bytes`")
	flags.IntVar(&options.Depth, "depth", options.Depth, "`number` of writes in flight over all files")
	flags.IntVar(&options.Files, "files", options.Files, "`number` of files, written round-robin")
	flags.Int64Var(&options.FileBytes, "file-bytes", options.FileBytes, "total file size, in `bytes`; writes wrap around")
	flags.StringVar(&history, "history", history, "initial `state` of the files: recycled (written once) or prepared (only allocated)")
	flags.DurationVar(&options.Duration, "duration", options.Duration, "how long to measure")
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		options.DataDir = app.chooseDirToMeasure(ctx, command)
		options.History, options.Flush = perf.History(history), perf.FlushMode(flush)
		if err := options.Validate(); err != nil {
			return usageErrorf("%w", err)
		}
		return app.measure(ctx, "device", options.Duration, lab.OnDirectory(options.DataDir, func(ctx context.Context) (perf.Report, error) {
			return perf.Device(ctx, options)
		}))
	})
	return command
}
