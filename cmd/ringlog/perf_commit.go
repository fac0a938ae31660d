package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"ringlog/perf/commit"
	"ringlog/perf/lab"
)

func newPerfCommit(app *application) *cobra.Command {
	var (
		options commit.Options
		overlap = true
	)
	options.EnsureDefaults()
	options.Way, options.Shards, options.SegmentBytes, options.TailBytes = "", 0, 0, 0 // of the engine alone
	command := &cobra.Command{
		Use:   "commit",
		Short: "Measure the storage engine without the network, or a raw-write baseline",
		Long: `Measure durable appends of one small batch to each of many partitions, through the storage engine
(--system engine) or a baseline. Each baseline copies and checksums a batch once and writes it
with direct I/O to previously written files:

  journal  all batches of a commit in one file, then one fsync
  syncfs   one write per partition file, then one syncfs and one fdatasync
  files    one write per partition file, then parallel fsyncs
  direct   independent partitions: each append is block-aligned and has its own fsync

An append is a one-record batch of --record-bytes, header included. Partitions are divided into
--groups. Each group is submitted like one produce request, and again once it is acknowledged.
Latency is from submission to acknowledgement.`,
		Example: `  ringlog perf commit --data-dir ./data --partitions 384 --record-bytes 1024
  ringlog perf commit --data-dir ./data --partitions 384 --system journal --overlap=false
  ringlog perf commit --data-dir ./data --partitions 4 --record-bytes 1048576 --system direct --json`,
		Args: exactly(),
	}
	flags := command.Flags()
	flags.SortFlags = false
	flags.StringVar(&options.DataDir, "data-dir", "./data", "`directory` on the disk to measure; a temporary subdirectory is used")
	flags.StringVar((*string)(&options.System), "system", string(options.System), "`what` to measure: engine, journal, syncfs, files or direct")
	flags.StringVar((*string)(&options.Way), "way", "", "`how` the engine makes appends durable: auto (journal), sync (one syncfs) or file (fsync per file) (default auto)")
	flags.StringVar(&options.Disk, "io", options.Disk, "I/O `backend`: auto, uring, portable or, if built with that tag, giouring")
	flags.IntVar(&options.Partitions, "partitions", options.Partitions, "`number` of partitions")
	flags.IntVar(&options.RecordBytes, "record-bytes", options.RecordBytes, "size of an append, a whole batch with one record, in `bytes`")
	flags.StringVar((*string)(&options.Durability), "durability", string(options.Durability), durabilityUsage)
	flags.IntVar(&options.InFlight, "depth", options.InFlight, "`number` of appends in flight for each partition")
	flags.IntVar(&options.Groups, "groups", options.Groups, "`number` of groups to divide the partitions into")
	flags.Int64Var(&options.InFlightBytes, "in-flight-bytes", options.InFlightBytes, "maximum `bytes` in flight over all partitions")
	flags.DurationVar(&options.WarmUp, "warm-up", options.WarmUp, "how long to run before measuring")
	flags.DurationVar(&options.Duration, "duration", options.Duration, "how long to measure")
	flags.Int64Var(&options.JournalBytes, "journal-bytes", options.JournalBytes, "size of the journal, in `bytes`")
	flags.IntVar(&options.Shards, "shards", 0, "`number` of the engine's shards (default 1)")
	flags.Int64Var(&options.SpaceBytes, "file-bytes", options.SpaceBytes, "maximum total file size, in `bytes`")
	flags.Int64Var(&options.SegmentBytes, "segment-bytes", 0, "size of the engine's segments, in `bytes` (default: by --file-bytes)")
	flags.Int64Var(&options.TailBytes, "tail-bytes", 0, "size of the engine's tail cache, in `bytes` (default 2147483648)")
	flags.BoolVar(&options.Prewrite, "prewrite", false, "zero-fill preallocated space")
	flags.BoolVar(&overlap, "overlap", true, "let a baseline write the next commit during an fsync")
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		app.noteZeros(command, "partitions", "record-bytes", "depth", "groups", "in-flight-bytes", "duration", "journal-bytes", "file-bytes")
		options.DataDir = app.chooseDirToMeasure(ctx, command)
		options.Serial, options.WarmUp = !overlap, keepZero(options.WarmUp)
		options.EnsureDefaults()
		if err := options.Validate(); err != nil {
			return usageErrorf("%w", err)
		}
		if !app.json {
			fmt.Fprintf(app.errorOutput, "initialising files and journal, then running for %s\n", (options.WarmUp + options.Duration).Round(time.Microsecond))
		}
		done := app.progress("commit", options.WarmUp+options.Duration)
		report, err := runCommit(ctx, options)
		done()
		if err != nil {
			return err
		}
		for _, name := range unusedCommitFlags(options) {
			if flags.Changed(name) {
				report.Notes = append(report.Notes, fmt.Sprintf("--%s has no effect on %s", name, commitDriver(options)))
			}
		}
		return app.print(report, func() { printCommit(app.output, report) })
	})
	return command
}

// unusedCommitFlags lists the flags that do not apply to the measured system.
func unusedCommitFlags(o commit.Options) (names []string) {
	if o.System != commit.Engine {
		names = append(names, "shards", "segment-bytes", "tail-bytes", "prewrite")
	}
	if o.System == commit.Engine || o.System == commit.Direct {
		names = append(names, "overlap")
	}
	if o.System != commit.Journal && o.Way != commit.Auto {
		names = append(names, "journal-bytes")
	}
	return names
}

func commitDriver(o commit.Options) string {
	if o.System == commit.Engine {
		return fmt.Sprintf("engine (way %s)", o.Way)
	}
	return fmt.Sprintf("%s (baseline)", o.System)
}

// printCommit writes a report for people.
func printCommit(output io.Writer, r commit.Report) {
	fmt.Fprintf(output, "commit, %s: %.1f s, %s partitions, %s appends of %s bytes in flight\n", r.Parameters.System, r.Seconds,
		grouped(float64(r.Parameters.Partitions)), grouped(float64(r.AppendsInFlight)), grouped(float64(r.BatchBytes)))
	fmt.Fprintf(output, "  setup       driver %s, %s, codec none\n", commitDriver(r.Parameters), describeDurability(r.Parameters.Durability, lab.HasKind(r.Conditions, lab.MemoryStorage)))
	fmt.Fprintf(output, "  throughput  %s appends/s, %.1f MB/s\n", grouped(r.AppendsPerSecond), r.MBPerSecond)
	if r.LastThird > 0 { // or the run ended early
		fmt.Fprintf(output, "  first third %s appends/s, last third %s\n", grouped(r.FirstThird), grouped(r.LastThird))
	}
	if r.Commits > 0 {
		fmt.Fprintf(output, "  commits     %s/s, of %s appends and %s bytes\n", grouped(r.CommitsPerSecond), grouped(r.AppendsPerCommit), grouped(r.BytesPerCommit))
	}
	if latency := r.Latency; latency != nil {
		fmt.Fprintf(output, "  latency     p50 %s, p99 %s, p99.9 %s, max %s\n",
			micros(latency.P50), micros(latency.P99), micros(latency.P999), micros(latency.Max))
	}
	if r.EngineRun != nil {
		printEngine(output, r.EngineRun)
	}
	fmt.Fprintf(output, "  written     %.2f bytes for each byte appended", r.Amplification)
	if r.ProcessWriteBytes > 0 { // not every file system counts
		fmt.Fprintf(output, ", %.2f by the kernel's count", r.ProcessAmplification)
	}
	fmt.Fprintln(output)
	fmt.Fprintf(output, "  memory      %s bytes resident at most, tails %s\n", grouped(float64(r.ResidentBytesMax)), grouped(float64(r.TailBytesUsed)))
	fmt.Fprintf(output, "  CPU         %.0f %%, others %.0f %% (of one core; there are %d)\n",
		r.CPU.User+r.CPU.System, r.CPU.Foreign, r.Environment.Cores)
	printConditions(output, "  %-12s%s\n", r.Conditions, r.Notes)
}
