package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/perf"
	"ringlog/perf/lab"
	"ringlog/perf/watchdog"
)

func newPerf(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "perf",
		Short: "Benchmark brokers, the storage engine and the disk",
		Long: `Benchmark a broker or cluster (run, produce, consume, beside), a minimal baseline server (bare), the
storage engine without the network (commit), the disk (device), or the effect of more shards (scale).
Start with perf run, on an otherwise idle machine. docs/guide/benchmarking.md describes the method.

With --json, reports include the parameters, machine, kernel, commit and CPU use.`,
		Example: `  ringlog perf run bulk --html report.html
  ringlog perf device --data-dir ./data
  ringlog perf bare --data-dir ./data --connections 16
  ringlog perf commit --data-dir ./data --partitions 384
  ringlog perf produce --connections 16 --duration 30s
  ringlog perf produce --rate 20000 --record-bytes 200 --json`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(newPerfRun(app), newPerfMerge(app), newPerfCompare(app), newPerfScale(app), newPerfNIC(app), newPerfProduce(app), newPerfConsume(app), newPerfBeside(app), newPerfBare(app), newPerfCommit(app), newPerfDevice(app))
	return command
}

const (
	replicasUsage   = "replication `factor` if the topic is created (default: the broker's)"
	durabilityUsage = "acknowledgement `mode`: durable (after fsync) or written"
)

// loadFlags adds what produce and bare have in common.
func loadFlags(command *cobra.Command, load *perf.Load) {
	*load = perf.NewLoad()
	flags := command.Flags()
	flags.SortFlags = false
	flags.IntVar(&load.RecordBytes, "record-bytes", load.RecordBytes, "size of a record's value, in `bytes`")
	flags.IntVar(&load.BatchBytes, "batch-bytes", load.BatchBytes, "largest batch before compression, in `bytes`")
	flags.IntVar(&load.Connections, "connections", load.Connections, "`number` of connections, at least one for each leader")
	flags.IntVar(&load.Partitions, "partitions", load.Partitions, "`number` of partitions if the topic is created")
	flags.IntVar(&load.Depth, "depth", load.Depth, "`number` of requests in flight on each connection")
	flags.StringVar((*string)(&load.Durability), "durability", string(load.Durability), durabilityUsage)
	flags.StringVar(&load.Codec, "codec", load.Codec, "`compression`: none, gzip, snappy, lz4 or zstd")
	flags.Float64Var(&load.Rate, "rate", 0, "`records` per second over all connections (open loop), in batches of at most 10 ms of records; 0 is unlimited")
	flags.DurationVar(&load.Duration, "duration", load.Duration, "how long to measure")
	flags.DurationVar(&load.Interval, "interval", 0, "print a line every `interval`; with --json, the output is JSON Lines")
	flags.Int64Var(&load.Count, "count", 0, "stop after this many `records`, rounded up to whole batches, or after --duration unless that is 0")
}

func newPerfProduce(app *application) *cobra.Command {
	var (
		options  perf.ProduceOptions
		acks     string
		protocol protocolFlags
		yes      bool
	)
	command := &cobra.Command{
		Use:   "produce [TOPIC]",
		Short: "Measure produce throughput and latency",
		Long: `Produce to the leaders of a topic and measure throughput and latency. The topic is created if it
does not exist. On a terminal, the command asks before it writes to a topic that is in use.

Without --rate, each connection keeps --depth requests in flight (closed loop).
With --rate, latency is measured from each request's scheduled time (open loop).

Bytes are those of batches after compression. With the native protocol they are record values, and
--connections counts producers, which each buffer --depth batches.`,
		Example: `  ringlog perf produce --connections 16 --partitions 12 --duration 30s
  ringlog perf produce --rate 50000 --record-bytes 200
  ringlog perf produce --durability written`,
		Args: atMost("TOPIC"),
	}
	app.clientFlags(command)
	flags := command.Flags()
	flags.Lookup("timeout").Usage = runTimeoutUsage
	flags.StringVar(&options.Topic, "topic", "", "`topic` to send to (default perf-DURABILITY-PARTITIONS)")
	protocol.addProtocolFlags(command)
	loadFlags(command, &options.Load)
	flags.Int16Var(&options.ReplicationFactor, "replication-factor", 0, replicasUsage)
	flags.BoolVar(&options.Stamp, "stamp", false, "embed the scheduled send time in each batch, for perf consume --end-to-end")
	flags.StringVar(&acks, "acks", "all", "required `acks`: all, leader or none")
	flags.BoolVarP(&yes, "yes", "y", false, perfYesUsage)
	flags.IntVar(&options.ServerPID, "server-pid", 0, "process `id` of a broker on this machine, to report its CPU too")
	flags.StringVar(&options.MetricsURL, "metrics", "", "`URL` of the broker's metrics, for the causes of stalls and storage engine statistics, or off (default: the default admin address of a local broker on port 9092; the statistics then need --json)")
	command.RunE = app.runs(func(ctx context.Context, topics []string) (err error) {
		if err := topicGiven(command, topics, &options.Topic); err != nil {
			return err
		}
		app.noteLoadZeros(command, &options.Load)
		app.noteMissingServer(options.ServerPID)
		if options.Acks, err = acksNamed(acks); err != nil {
			return err
		}
		produce := perf.Produce
		options.Timeout = app.timeout
		if protocol.useKafka() {
			options.Brokers, err = app.brokerList(), app.reachable(ctx)
		} else {
			produce, options.Brokers, err = perf.ProduceNative, protocol.nativeList(), app.checkNative(ctx, protocol)
		}
		if err != nil {
			return err
		}
		farewell := "the test records remain in topic %[1]s; to remove them: ringlog topic delete %[1]s\n"
		if options.Topic != "" { // it may hold what nobody wants to lose
			farewell = "the test records remain in topic %s\n"
		}
		ask := options.Topic != "" && app.interactive && !yes
		options.EnsureDefaults()
		if err := options.Validate(); err != nil {
			return usageErrorf("%w", err)
		}
		if ask && protocol.useKafka() {
			err = app.confirmTestRecords(ctx, options.Topic)
		} else if ask {
			err = app.confirmNativeTestRecords(ctx, protocol, options.Topic)
		}
		if err != nil {
			return err
		}
		brokersApply := protocol.useKafka() || flags.Changed("brokers")
		watched := app.watchedCluster(brokersApply)
		options.SendMetricsRequest = app.metricsSender(ctx, brokersApply)
		started := false
		err = app.measureLoad(ctx, "produce", &options.Load, lab.OnTopic(watched, options.Topic, app.explained(watched, options.Topic, protocol.useKafka(), func(ctx context.Context, dial perf.Dialer) (perf.Report, error) {
			options.Dial = dial
			report, err := produce(ctx, options)
			if options.MetricsURL == "" && !app.json { // a dozen figures that only who knows the engine can read
				report.Engine = nil
			}
			started = !report.Started.IsZero()
			return report, err
		})))
		f := endingFailure(err)
		if deleted := f != nil && f.code == exitNotFound; started && !deleted && !app.json {
			fmt.Fprintf(app.errorOutput, farewell, options.Topic)
		}
		return err
	})
	return command
}

func newPerfConsume(app *application) *cobra.Command {
	var options perf.ConsumeOptions
	var protocol protocolFlags
	command := &cobra.Command{
		Use:   "consume [TOPIC]",
		Short: "Measure consume throughput",
		Long: `Consume a topic at maximum speed. Without --duration or --count, stop at the end offsets that the
partitions had at startup. With either, wait for new records.`,
		Example: `  ringlog perf consume perf-durable-1
  ringlog perf consume orders --from -1 --end-to-end --duration 10s`,
		Args: atMost("TOPIC"),
	}
	app.clientFlags(command)
	options.EnsureDefaults()
	flags := command.Flags()
	flags.StringVar(&options.Topic, "topic", options.Topic, "`topic` to read")
	protocol.addProtocolFlags(command)
	flags.IntVar(&options.Connections, "connections", options.Connections, "`number` of connections, divided evenly among the leaders, at most one for each partition")
	flags.IntVar(&options.Depth, "depth", options.Depth, "`number` of fetches in flight on each connection, each for different partitions")
	flags.IntVar(&options.FetchBytesMax, "fetch-bytes", options.FetchBytesMax, "maximum response size, in `bytes`")
	flags.Int64Var(&options.FromOffset, "from", options.FromOffset, "`offset` where each partition starts; -2 is its earliest, -1 its end")
	flags.BoolVar(&options.Repeat, "repeat", false, "read the existing records repeatedly, until --duration or --count")
	flags.DurationVar(&options.Duration, "duration", 0, "how long to measure")
	flags.Int64Var(&options.Count, "count", 0, "stop after this many `records`, rounded up to whole responses")
	flags.BoolVar(&options.EndToEnd, "end-to-end", false, "measure latency from each batch's scheduled time (perf produce --stamp) or maximum timestamp; needs a running producer")
	flags.IntVar(&options.ServerPID, "server-pid", 0, "process `id` of a broker on this machine, to report its CPU too")
	command.RunE = app.runs(func(ctx context.Context, topics []string) error {
		if err := topicGiven(command, topics, &options.Topic); err != nil {
			return err
		}
		app.noteMissingServer(options.ServerPID)
		options.Brokers, options.Timeout = app.brokerList(), app.timeout
		if err := options.Validate(); err != nil {
			return usageErrorf("%w", err)
		}
		consume := perf.Consume
		var err error
		if protocol.useKafka() {
			err = app.topicThere(ctx, options.Topic)
		} else {
			consume, options.Brokers, err = perf.ConsumeNative, protocol.nativeList(), app.checkNative(ctx, protocol)
		}
		if err != nil {
			return err
		}
		watched := app.watchedCluster(protocol.useKafka() || flags.Changed("brokers"))
		return app.measure(ctx, "consume", options.Duration, lab.OnTopic(watched, options.Topic, app.explained(watched, options.Topic, protocol.useKafka(), func(ctx context.Context, dial perf.Dialer) (perf.Report, error) {
			options.Dial = dial
			report, err := consume(ctx, options)
			return report, explainNative(err)
		})))
	})
	return command
}

// topicGiven takes the topic that was named as an argument, as other commands have it, or by --topic.
func topicGiven(command *cobra.Command, arguments []string, topic *string) error {
	switch {
	case len(arguments) == 0:
		return nil
	case command.Flags().Changed("topic"):
		return usageErrorf("the topic is named twice: %q and --topic %s", arguments[0], *topic)
	}
	*topic = arguments[0]
	return nil
}

// measureLoad is measure for a load, which may have windows.
func (app *application) measureLoad(ctx context.Context, name string, load *perf.Load, run func(context.Context) (perf.Report, error)) error {
	if load.Interval == 0 {
		return app.measure(ctx, name, load.Duration, run)
	}
	app.jsonLines = true
	load.OnWindow = func(window perf.Window) {
		_ = app.print(window, func() { printWindow(app.output, window) }) // the report at the end meets the same fault
	}
	return app.measure(ctx, name, 0, run) // the windows are its progress
}

// measure runs one measurement with its progress, and reports
// what was measured, even when it failed.
func (app *application) measure(ctx context.Context, name string, duration time.Duration, run func(context.Context) (perf.Report, error)) error {
	done := app.progress(name, duration)
	report, err := run(ctx)
	done()
	if report.Requests > 0 || len(report.Errors) > 0 || err == nil { // the native client rejects some records without a request
		if printErr := app.print(report, func() { printReport(app.output, report) }); err == nil {
			err = printErr
		}
	}
	return explainPerf(err)
}

// perfRemedies are the errors that only a measurement has, and what to do about each.
var perfRemedies = []struct {
	err    error
	code   exitCode
	remedy string
}{
	{watchdog.ErrTimeout, exitUnreachable, "the server may be hung or overloaded; to wait longer for a broker: --timeout"},
	{perf.ErrDurability, exitRefused, "choose another --topic, or the --durability that the topic has"},
	{perf.ErrNotStored, exitRefused, "to see why the broker rejects them: --acks all"},
	{perf.ErrReplies, exitRefused, "the broker rejected requests during the run: check its log"},
	{kerr.InvalidReplicationFactor, exitRefused, "set --replication-factor to at most the number of brokers"},
	{perf.ErrVersion, exitRefused, "the broker is too old, or does not support the Kafka protocol"},
	{perf.ErrFiles, exitFailed, "raise the limit (ulimit -n), here and for the broker"},
	{syscall.EADDRNOTAVAIL, exitFailed, "no local ports are available: widen net.ipv4.ip_local_port_range, or open fewer connections"},
	{perf.ErrRefused, exitRefused, "check the broker's max.connections, max.connections.per.ip and ulimit -n"},
}

// explainPerf says what to do about them.
func explainPerf(err error) error {
	if f := endingFailure(err); f != nil {
		return f
	}
	for _, known := range perfRemedies {
		if errors.Is(err, known.err) {
			return &failure{known.code, err, known.remedy}
		}
	}
	return err
}

// acksNamed returns what --acks means on the wire.
func acksNamed(name string) (int16, error) {
	switch name {
	case "all", "-1":
		return -1, nil
	case "leader", "1":
		return 1, nil
	case "none", "0":
		return 0, nil
	}
	return 0, usageErrorf("--acks %q must be all, leader or none", name)
}

// reachable makes sure that a broker answers before anything is measured.
func (app *application) reachable(ctx context.Context) error {
	client, err := app.connect(ctx)
	if err != nil {
		return err
	}
	client.Close()
	return nil
}

// topicThere makes sure that a topic can be read.
func (app *application) topicThere(ctx context.Context, topic string) error {
	return app.withAdmin(ctx, func(admin *kadm.Client) error {
		_, err := partitionsOf(ctx, admin, topic)
		var f *failure
		if errors.As(err, &f) && f.code == exitNotFound {
			return &failure{exitNotFound, f.cause, fmt.Sprintf("fill it first: ringlog perf produce %s", topic)}
		}
		return err
	})
}

// stallTimeout defaults to Kafka's delivery.timeout.ms, so that perf beside can measure the stall that it provokes.
func (app *application) stallTimeout() time.Duration {
	if app.timeoutGiven {
		return app.timeout
	}
	return 2 * time.Minute
}
