// Command peers benchmarks Ringlog against Apache Kafka, NATS JetStream, Redis, the bare
// baseline or a second Ringlog binary, on loopback with interleaved runs. It also generates BENCHMARKS.md.
// Run it from the repository root; docs/internals/performance.md describes it.
package main

import (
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

	"ringlog/internal/base/chart"
	"ringlog/perf/lab"
	"ringlog/test/kit/volume"
)

type options struct {
	rows, systems       string
	sections, redo      string
	profile             profile
	congestion          string
	touchMemory         bool
	overrides           []string
	rounds, port        int
	warmMax             time.Duration
	ringlog, baseline   build
	kafkaJars, nats     string
	javaOptions         string
	dataDir, out        string
	javaCheck, publish  bool
	prepareOnly, dryRun bool
	renderOnly          bool
	// runs is by the name of a row or section.
	runs map[string]runLength
	// volumes has one for each node while rows on emulated volumes are measured.
	volumes []*volume.Volume
	// defaultMemory is set while those rows leave Ringlog its default memory.
	defaultMemory bool
}

// build is a Ringlog binary and its settings.
type build struct {
	binary   string
	settings []string
}

func parseFlags() *options {
	o := &options{profile: short, runs: map[string]runLength{}}
	collect := func(list *[]string, name, prefix, usage string) {
		flag.Func(name, usage, func(value string) error { *list = append(*list, prefix+value); return nil })
	}
	flag.StringVar(&o.rows, "rows", "", "published rows, workload files or built-in workloads, each with optional systems as in bulk:ringlog+kafka.\n-dry-run lists the published rows. Built in: "+strings.Join(lab.Builtins(), ", "))
	flag.StringVar(&o.sections, "sections", "", "without -rows: the sections of BENCHMARKS.md in which to measure what is missing (default: all).\nAvailable: "+strings.Join(sectionNames(), ", "))
	flag.StringVar(&o.redo, "redo", "", "without -rows: sections or rows to measure again, although they have results")
	flag.Func("profile", "`length` of the published rows: short (default), full, or smoke to test the tools", o.profile.set)
	flag.StringVar(&o.congestion, "congestion", "", "TCP congestion control `algorithm`, set in a private network namespace, which needs root (default: the row's).\n\"host\" uses this machine's network as it is")
	flag.BoolVar(&o.touchMemory, "touch-memory", true, "touch the free memory first, because a virtual machine is slow to supply new pages")
	flag.StringVar(&o.systems, "systems", "", "systems for rows that name none (default: those published for the row; with -baseline: ringlog,baseline).\nAvailable: "+strings.Join(systemNames(), ", "))
	flag.IntVar(&o.rounds, "rounds", 0, "runs per row and system, after the discarded first one (default: the profile's)")
	flag.Func("runs", "number and length of the runs of published rows or sections, as a `list` like volume=3x20s,stock-120=5x60s", o.setRuns)
	collect(&o.overrides, "duration", "duration=", "measured `duration` of each run (default: the row's)")
	collect(&o.overrides, "warm-up", "warm_up=", "unmeasured `duration` before each run (default: the row's)")
	collect(&o.overrides, "set", "", "override a workload `key=value` (repeatable)")
	flag.DurationVar(&o.warmMax, "warm-max", -1, "limit on warming each server until its throughput is flat; a peer that is not flat by then is omitted.\n0 skips warming, -1ns is the profile's")
	flag.StringVar(&o.ringlog.binary, "ringlog", "", "Ringlog `binary` (default: build this checkout)")
	flag.StringVar(&o.baseline.binary, "baseline", "", "second Ringlog `binary` to compare with")
	collect(&o.ringlog.settings, "ringlog-set", "", "broker `setting=value` for Ringlog (repeatable)")
	collect(&o.baseline.settings, "baseline-set", "", "broker `setting=value` for the baseline (repeatable)")
	flag.StringVar(&o.kafkaJars, "kafka-jars", installedJars, "`directory` of Kafka's jars; the default is installed with Maven")
	flag.StringVar(&o.javaOptions, "java-options", kafkaJavaOptions, "JVM options for Kafka")
	flag.StringVar(&o.nats, "nats-server", "", "nats-server `binary` (default: install under bin with go install)")
	flag.StringVar(&o.dataDir, "data-dir", "data", "`directory` on the disk to measure; a temporary subdirectory is used")
	flag.IntVar(&o.port, "base-port", 19000, "first loopback port; each cluster takes 100")
	flag.StringVar(&o.out, "out", "bin/peers", "`directory` for results.json, report.html and server logs")
	flag.BoolVar(&o.javaCheck, "cross-check", false, "also send each produce-only row with Kafka's ProducerPerformance")
	flag.BoolVar(&o.publish, "publish", false, "without -rows: put the complete rows into "+figuresPath+", and render it")
	flag.BoolVar(&o.renderOnly, "render", false, "write BENCHMARKS.md, its plots and the README's headline from "+figuresPath+", and measure nothing")
	flag.BoolVar(&o.prepareOnly, "prepare", false, "build and install what the rows need, and measure nothing")
	flag.BoolVar(&o.dryRun, "dry-run", false, "print the rows, their systems and the duration, and measure nothing")
	flag.Parse()
	return o
}

func main() {
	volume.ServeIfChild()
	probeIfChild()
	log.SetFlags(log.Ltime)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // cleanup must outlive a tee that Ctrl-C has ended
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
	if err := o.validate(); err != nil {
		return err
	}
	if o.renderOnly {
		return publish(".", "", nil)
	}
	o.applyProfile()
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return err
	}
	if o.rows == "" {
		return o.regenerate(ctx)
	}
	rows, err := o.selectedRows()
	if err != nil {
		return err
	}
	var all outcomes
	err = o.measure(ctx, rows, func(result outcome) error {
		if len(all) == 0 || all[len(all)-1].Row != result.Row {
			all = append(all, result)
		}
		all[len(all)-1] = result
		return saveAtomically(o.resultsPath(), all.report().WriteJSON)
	})
	return errors.Join(err, o.show(all))
}

func (o *options) validate() error {
	switch {
	case o.rounds < 0:
		return errors.New("-rounds must be at least 1")
	case o.rows != "" && (o.publish || o.sections != "" || o.redo != ""):
		return errors.New("-rows cannot be combined with -sections, -redo or -publish")
	case o.rows == "" && (o.systems != "" || o.overrides != nil || o.ringlog.binary != "" || o.ringlog.settings != nil || o.baseline.settings != nil):
		return errors.New("published rows measure this checkout as defined: -systems, -set, -duration, -warm-up, -ringlog and settings need -rows")
	case o.rows == "" && o.profile != smoke && o.warmMax == 0:
		return errors.New("published rows compare warmed servers: -warm-max 0 needs -rows")
	case o.publish && o.profile == smoke:
		return errors.New("the smoke profile is too short to publish")
	}
	return nil
}

func (o *options) resultsPath() string { return filepath.Join(o.out, "results.json") }

// show prints the results and saves them as HTML.
func (o *options) show(all outcomes) error {
	report, page := all.report(), filepath.Join(o.out, "report.html")
	for _, result := range all {
		report.Notes = appendNew(report.Notes, result.Omitted...)
	}
	comparisons := chart.Section{Title: "Comparisons"}
	for _, pair := range pairings {
		if c := lab.Compare(report.Runs.Labelled(pair[1]), report.Runs.Labelled(pair[0])); len(c.Differences) > 0 {
			comparisons.Tables = append(comparisons.Tables, c.Table(pair[1], pair[0]))
		}
	}
	if fmt.Println(strings.Join(append(report.Runs.Warnings(), report.Notes...), "\n")); len(report.Runs) == 0 {
		return nil
	}
	for _, table := range append([]chart.Table{report.Runs.Overview()}, comparisons.Tables...) {
		fmt.Print("\n", table.Markdown())
	}
	fmt.Println("\nReport:", page)
	return lab.Save(page, report.Page(comparisons).WriteHTML)
}

func appendNew(list []string, items ...string) []string {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}
