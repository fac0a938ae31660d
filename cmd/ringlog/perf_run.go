package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ringlog/internal/base/hostport"
	"ringlog/perf/lab"
)

type perfRun struct {
	*application
	target       lab.Target
	overrides    []string
	rounds       int
	out          runOutput
	list, dryRun bool
	findMax      bool
	maxP99       time.Duration
	flags        *pflag.FlagSet
}

func newPerfRun(app *application) *cobra.Command {
	run := perfRun{application: app}
	command := &cobra.Command{
		Use:   "run WORKLOAD...",
		Short: "Run built-in, TOML or OpenMessaging workloads against any Kafka-compatible cluster",
		Long: `Run workloads and report throughput, latency and resource use. WORKLOAD is a TOML file, an
OpenMessaging Benchmark YAML file or a built-in name (see --list).
Each run creates its own topic and consumer groups, and deletes them afterwards.
Flags override the workload's keys; --dry-run prints all keys as a workload file.`,
		Example: `  ringlog perf run bulk --html report.html
  ringlog perf run latency --rate 20k,50k,100k --replication-factor 3
  ringlog perf run million --rate max --max-p99 20ms --duration 10s
  ringlog perf run orders --dry-run > mine.toml
  ringlog perf run mine.toml --rounds 5 --out before.json`,
	}
	app.clientFlags(command)
	run.addFlags(command)
	command.RunE = app.runs(run.execute)
	return command
}

func (r *perfRun) addFlags(command *cobra.Command) {
	flags := command.Flags()
	r.flags = flags
	flags.Lookup("timeout").Usage = runTimeoutUsage
	overrideFlag(flags, &r.overrides, "protocol", "protocol=%s", "client `driver`: "+strings.Join(lab.Protocols(), ", "))
	flags.StringSliceVar(&r.target.NativeBrokers, "native-addr", nil, nativeAddrUsage)
	flags.Func("rate", "offered `records` per second, or a comma-separated list; 0 is unlimited, and max finds the highest sustained rate", func(value string) error {
		if r.findMax = value == "max"; r.findMax {
			value = "0"
		}
		r.overrides = append(r.overrides, "rates="+value)
		return nil
	})
	flags.DurationVar(&r.maxP99, "max-p99", 0, "highest produce p99 that --rate max accepts; at a fixed rate, exit with status 1 unless every run is sustained within it")
	workloadFlags(flags, &r.overrides)
	flags.IntVar(&r.rounds, "rounds", 1, "`number` of runs of each workload; perf compare needs 3")
	flags.StringVar(&r.target.Label, "label", "", "`name` of the system in reports (default: the broker addresses)")
	flags.IntSliceVar(&r.target.PIDs, "server-pid", nil, "process `ids` of local brokers, to report their CPU, memory, disk and network use")
	flags.BoolVar(&r.target.KeepTopic, "keep-topic", false, "do not delete the topics of a run")
	r.addWorkerFlags(flags)
	r.out.addFlags(flags)
	flags.BoolVar(&r.list, "list", false, "list the built-in workloads")
	flags.BoolVar(&r.dryRun, "dry-run", false, "validate and print the workloads without running them")
}

func reportFlags(flags *pflag.FlagSet, jsonPath, htmlPath *string) {
	flags.StringVar(jsonPath, "out", "", "write the JSON report to `file`")
	flags.StringVar(htmlPath, "html", "", "write a self-contained HTML report to `file`")
}

// overrideFlag adds a flag whose value becomes an override for lab.Load.
func overrideFlag(flags *pflag.FlagSet, overrides *[]string, name, format, usage string) {
	flags.Func(name, usage, func(value string) error {
		*overrides = append(*overrides, fmt.Sprintf(format, value))
		return nil
	})
}

// workloadFlags adds the overrides that perf run and perf scale have in common.
func workloadFlags(flags *pflag.FlagSet, overrides *[]string) {
	override := func(name, format, usage string) { overrideFlag(flags, overrides, name, format, usage) }
	override("duration", "duration=%s", "measured `duration` of each run")
	override("warm-up", "warm_up=%s", "unmeasured `duration` before each run")
	override("record-bytes", "record_bytes=%s", "size of a record's value, in `bytes`")
	override("batch-bytes", "batch_bytes=%s", "largest batch before compression, in `bytes`")
	override("partitions", "partitions=%s", "`number` of partitions")
	override("replication-factor", "replicas=%s", "replication `factor`")
	override("groups", "groups=%s", "`number` of consumer groups")
	override("durability", "durability=%s", durabilityUsage)
	override("set", "%s", "override any workload key, as `key=value` (repeatable)")
}

func (r *perfRun) execute(ctx context.Context, names []string) error {
	if r.list {
		names = lab.Builtins()
	}
	workloads, err := r.load(names)
	if err == nil {
		err = cmp.Or(r.checkSweep(workloads), r.takeShare(workloads))
	}
	switch {
	case err != nil:
		return usageErrorf("%w", err)
	case r.rounds < 1:
		return usageErrorf("--rounds must be at least 1")
	case r.list || r.dryRun:
		return r.print(workloads, func() { r.printWorkloads(workloads) })
	}
	inputs := slices.Clone(names)
	for _, w := range workloads {
		inputs = append(inputs, w.PayloadFile)
	}
	if err := checkReportPaths(inputs, r.out.jsonPath, r.out.htmlPath); err != nil {
		return err
	}
	if err := r.reachable(ctx); err != nil {
		return err
	}
	if len(r.target.NativeBrokers) > 0 {
		if r.target.NativeBrokers, err = r.parseAddresses("--native-addr", hostport.NoDefault, r.target.NativeBrokers...); err != nil {
			return err
		}
	}
	r.target.Dial, r.target.NativeDial, r.target.Timeout = r.perfDialer(true, r.timeout), r.perfDialer(false, r.timeout), r.timeout
	r.target.Brokers, r.target.Label = r.brokerList(), cmp.Or(r.target.Label, r.brokers)
	report := lab.NewReport()
	if r.findMax {
		err = r.runSweeps(ctx, workloads, &report)
	} else {
		report.Runs, err = r.runRounds(ctx, workloads)
		report.Runs.SetObjective(r.maxP99)
	}
	if report.Runs[0].Seconds == 0 && r.target.Worker.Count == 0 { // perf merge says why a worker failed
		return explainPerf(err)
	}
	return errors.Join(explainPerf(err), r.out.publish(r.application, report))
}

func (r *perfRun) load(names []string) (workloads []lab.Workload, err error) {
	if len(names) == 0 {
		return nil, fmt.Errorf("specify a workload file or one of: %s", strings.Join(lab.Builtins(), ", "))
	}
	for _, name := range names {
		w, err := lab.Load(name, r.overrides...)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(workloads, func(other lab.Workload) bool { return other.Name == w.Name }) {
			return nil, fmt.Errorf("two workloads are named %q: set a distinct name in each file, or repeat one with --rounds", w.Name)
		}
		r.warnOfCaveats(w)
		workloads = append(workloads, w)
	}
	return workloads, nil
}

// runRounds continues after a failed run, unless the very first one cannot start or the brokers stay unreachable.
func (r *perfRun) runRounds(ctx context.Context, workloads []lab.Workload) (runs lab.Runs, firstErr error) {
	for round := range r.rounds {
		for _, workload := range workloads {
			for _, step := range workload.Steps() {
				result, err := lab.Run(ctx, step, r.target, func(status string) {
					fmt.Fprintf(r.errorOutput, "%s, round %d/%d, %s\n", printable(step.Title()), round+1, r.rounds, status)
				})
				if runs, firstErr = append(runs, result), cmp.Or(firstErr, err); ctx.Err() != nil || runs[0].Seconds == 0 || result.Unreachable() {
					return runs, cmp.Or(err, context.Cause(ctx))
				}
			}
		}
	}
	return runs, firstErr
}

func (app *application) warnOfCaveats(w lab.Workload) {
	for _, caveat := range w.Caveats {
		fmt.Fprintf(app.errorOutput, "warning: %s\n", printable(caveat))
	}
}

func (r *perfRun) printWorkloads(workloads []lab.Workload) {
	for _, w := range workloads {
		if r.list {
			fmt.Fprintf(r.output, "%-20s%s\n", w.Name, w.Description)
		} else {
			fmt.Fprintln(r.output, w.TOML())
		}
	}
}
