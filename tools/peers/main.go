// Command peers benchmarks Ringlog against Apache Kafka, NATS JetStream, the bare
// baseline or a second Ringlog binary, on loopback with interleaved runs.
// Run it from the repository root; docs/benchmarking.md describes it.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ringlog/internal/bench/lab"
)

type options struct {
	rows, systems, from string
	overrides           []string
	rounds, port        int
	warmMax             time.Duration
	ringlog, baseline   build
	kafkaJars, nats     string
	javaOptions         string
	dataDir, out        string
	section             string
	javaCheck, publish  bool
	dryRun              bool
}

// build is a Ringlog binary and its settings.
type build struct {
	binary   string
	settings []string
}

func parseFlags() *options {
	o := new(options)
	collect := func(list *[]string, name, prefix, usage string) {
		flag.Func(name, usage, func(value string) error { *list = append(*list, prefix+value); return nil })
	}
	flag.StringVar(&o.rows, "rows", publishedRows, "workload files or built-in names, each with optional systems as in bulk:ringlog+kafka.\nBuilt in: "+strings.Join(lab.Builtins(), ", "))
	flag.StringVar(&o.systems, "systems", "", "systems for rows that name none (default: those published for the row; with -baseline: ringlog,baseline).\nAvailable: "+strings.Join(systemNames(), ", "))
	flag.IntVar(&o.rounds, "rounds", 3, "runs per row and system")
	collect(&o.overrides, "duration", "duration=", "measured `duration` of each run (default: the workload's)")
	collect(&o.overrides, "warm-up", "warm_up=", "unmeasured `duration` before each run (default: the workload's)")
	collect(&o.overrides, "set", "", "override a workload `key=value` (repeatable)")
	flag.DurationVar(&o.warmMax, "warm-max", 2*time.Minute, "limit on warming each server until its throughput is flat; 0 skips it")
	flag.StringVar(&o.ringlog.binary, "ringlog", "", "Ringlog `binary` (default: build this checkout)")
	flag.StringVar(&o.baseline.binary, "baseline", "", "second Ringlog `binary` to compare with")
	collect(&o.ringlog.settings, "ringlog-set", "", "broker `setting=value` for Ringlog (repeatable)")
	collect(&o.baseline.settings, "baseline-set", "", "broker `setting=value` for the baseline (repeatable)")
	flag.StringVar(&o.kafkaJars, "kafka-jars", "", "`directory` of Kafka's jars (default: install under bin with Maven)")
	flag.StringVar(&o.javaOptions, "java-options", kafkaJavaOptions, "JVM options for Kafka")
	flag.StringVar(&o.nats, "nats-server", "", "nats-server `binary` (default: install under bin with go install)")
	flag.StringVar(&o.dataDir, "data-dir", "data", "`directory` on the disk to measure; a temporary subdirectory is used")
	flag.IntVar(&o.port, "base-port", 19000, "first loopback port; each cluster takes 100")
	flag.StringVar(&o.out, "out", "bin/peers", "`directory` for results.json, report.html and server logs")
	flag.BoolVar(&o.javaCheck, "cross-check", false, "also send each produce-only row with Kafka's ProducerPerformance")
	flag.StringVar(&o.from, "from", "", "report on these comma-separated result `files` instead of measuring")
	flag.BoolVar(&o.publish, "publish", false, "regenerate a marked section of BENCHMARKS.md and its plots")
	flag.StringVar(&o.section, "section", mainSection, "`name` of the section to regenerate")
	flag.BoolVar(&o.dryRun, "dry-run", false, "print the rows, their systems and the duration, and measure nothing")
	flag.Parse()
	return o
}

func main() {
	log.SetFlags(log.Ltime)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, parseFlags())
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, o *options) error {
	if flag.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q: select workloads with -rows", flag.Arg(0))
	}
	if err := o.checkSection(); err != nil {
		return err
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return err
	}
	obtain := measure
	if o.from != "" {
		obtain = merge
	}
	report, err := obtain(ctx, o)
	if len(report.Runs) == 0 || o.dryRun {
		return err
	}
	page := filepath.Join(o.out, "report.html")
	fmt.Printf("%s\n%s\nReport: %s\n", markdown(report), comparisonsMarkdown(report.Runs), page)
	if err = errors.Join(err, lab.Save(page, report.Page(comparisonSection(report.Runs)).WriteHTML)); !o.publish {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w\nnothing was published; to publish the completed runs, use -from %s -publish", err, cmp.Or(o.from, o.resultsPath()))
	}
	return publish(".", o.section, report)
}

// merge combines result files. Where several have a row, the last one replaces it,
// because runs from different invocations were not interleaved.
func merge(_ context.Context, o *options) (merged lab.Report, _ error) {
	for path := range strings.SplitSeq(o.from, ",") {
		report, err := lab.ReadReport(path)
		if err != nil {
			return lab.Report{}, err
		}
		if merged.Runs != nil && merged.Machine() != report.Machine() {
			return lab.Report{}, fmt.Errorf("%s was measured on a different machine", path)
		}
		for _, row := range report.Runs.ByWorkload() {
			merged.Runs = merged.Runs.Filter(func(r lab.Result) bool { return r.Workload.Title() != row[0].Workload.Title() })
		}
		merged.Environment, merged.Runs, merged.Notes = report.Environment, append(merged.Runs, report.Runs...), appendNew(merged.Notes, report.Notes...)
	}
	return merged, nil
}

func appendNew(list []string, items ...string) []string {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}
