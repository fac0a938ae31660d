package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ringlog/perf/lab"
)

// failuresMax is how often a system may fail in a row of the table before its remaining rounds are skipped.
const failuresMax = 2

// discardedDuration is the longest that a system's first run of a row lasts.
const discardedDuration = 3 * time.Second

const crossCheckSuffix = " (ProducerPerformance)"

// experiment is one invocation's runs.
type experiment struct {
	*options
	// current is the row being measured. save receives it after every run.
	current outcome
	save    func(outcome) error
	// observed has the metrics of the last run that a lab.Result cannot hold.
	observed map[string]float64
	// clusters are running, by server. They all have the same number of nodes.
	clusters map[string]*cluster
	failures error
	start    func(ctx context.Context, o *options, s system, nodes, port int) (*cluster, error)
	isolate  bool // wait for the disk between runs
	network  *network
	// javaClient is nil until a run needs it.
	javaClient *javaClient
	// queueRates are the jobs per second of the last run, by row and system.
	queueRates map[[2]string]float64
}

func newExperiment(o *options, save func(outcome) error) *experiment {
	return &experiment{options: o, save: save, clusters: map[string]*cluster{}, start: startCluster, queueRates: map[[2]string]float64{}}
}

func (o *options) measure(ctx context.Context, rows []row, save func(outcome) error) (err error) {
	// Rows with the same disks and number of nodes are adjacent, so that each cluster is started and warmed once.
	slices.SortStableFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.volume.Latency, b.volume.Latency), a.order()-b.order(), a.memoryOrder()-b.memoryOrder())
	})
	e := newExperiment(o, save)
	if e.network = currentNetwork(); e.network == nil {
		fmt.Fprintln(os.Stderr, schedule(rows))
	}
	if o.dryRun || len(rows) == 0 {
		return nil
	}
	if err := o.prepare(ctx, rows); err != nil || o.prepareOnly {
		return err
	}
	if e.network == nil && slices.ContainsFunc(rows, func(r row) bool { return r.congestion != "" }) {
		return restartInPrivateNetwork(ctx)
	}
	if o.rows != "" {
		err = keepCopy(o.resultsPath())
	}
	if err = errors.Join(err, os.MkdirAll(o.dataDir, 0o755)); err == nil && o.touchMemory {
		err = touchFreeMemory(ctx)
	}
	if err != nil {
		return err
	}
	e.isolate = o.profile != smoke
	return e.measureRows(ctx, rows)
}

// keepCopy renames a file, if it exists, so that it is not overwritten.
func keepCopy(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	extension := filepath.Ext(path)
	return os.Rename(path, strings.TrimSuffix(path, extension)+info.ModTime().Format("-20060102-150405")+extension)
}

// begin starts the outcome of a row with the conditions that it is measured under.
func (e *experiment) begin(ctx context.Context, r row) {
	e.current = outcome{Row: r.name, Definition: e.identity(r), Date: time.Now().Format(time.DateOnly), Report: lab.NewReport(), Observed: map[int]map[string]float64{}}
	fileSystem, err := output(exec.CommandContext(ctx, "findmnt", "--first-only", "--noheadings", "--output", "FSTYPE", "--target", e.dataDir))
	if err != nil {
		fileSystem = "an unknown file system"
	}
	e.current.Machine = fmt.Sprintf("%s %.0f GB of memory, %s, TCP congestion control %s.",
		e.current.Report.Machine(), float64(memoryFigure("MemTotal:"))/1e9, fileSystem, e.current.Report.Environment.Congestion)
	if !e.touchMemory {
		e.note("Free memory was not touched first.")
	}
}

func (e *experiment) note(format string, arguments ...any) {
	e.current.Report.Notes = appendNew(e.current.Report.Notes, fmt.Sprintf(format, arguments...))
}

// omit records why a row or a part of it was not measured.
func (e *experiment) omit(format string, arguments ...any) {
	e.current.Omitted = appendNew(e.current.Omitted, fmt.Sprintf(format, arguments...))
}

// unlessMissing returns err, unless the machine lacks a program. Then what is omitted.
func (e *experiment) unlessMissing(what string, err error) error {
	if missing, ok := errors.AsType[*exec.Error](err); ok && errors.Is(missing, exec.ErrNotFound) {
		e.omit("%s needs `%s`, which is not installed", what, missing.Name)
		return nil
	}
	return err
}

// measureRows continues after a failure, which costs only its own row.
func (e *experiment) measureRows(ctx context.Context, rows []row) (failures error) {
	defer func() { failures = errors.Join(failures, e.releaseDisks()) }()
	defer e.stopJavaClient()
	for i, r := range rows {
		if ctx.Err() != nil {
			break
		}
		next := sharingDisks(rows[i:])
		e.stopUnused(next)
		if !e.javaCheck && !slices.ContainsFunc(rows[i:], func(r row) bool { return r.method == javaProducer }) {
			e.stopJavaClient()
		}
		began := time.Now()
		e.failures = errors.Join(e.network.setCongestion(r.congestion), e.mountVolumes(next))
		switch e.begin(ctx, r); {
		case e.failures != nil:
		case r.method == shapedLinks:
			e.failures = e.measureLinks(ctx, r)
		case r.method == embeddedStore:
			e.failures = e.measureStore(ctx, r)
		default:
			e.measureRow(ctx, r)
		}
		e.current.Complete = e.failures == nil && ctx.Err() == nil
		log.Printf("%s took %v", r.name, time.Since(began).Round(time.Second))
		failures = errors.Join(failures, e.failures, e.save(e.current))
		if len(next) == 1 {
			failures = errors.Join(failures, e.releaseDisks())
		}
	}
	return errors.Join(failures, context.Cause(ctx))
}

// measureRow rotates the order of the systems, so that each takes a different position in each round.
// Round 0 is each system's first run, which is discarded.
func (e *experiment) measureRow(ctx context.Context, r row) {
	failed, steps := map[string]int{}, r.workload.Steps()
	if r.method == javaProducer {
		e.warmJavaClient(ctx, r, steps[0])
	}
	runRound := func(round int, w lab.Workload) {
		for i := range r.systems {
			s := r.systems[(i+round)%len(r.systems)]
			if ctx.Err() != nil || failed[s.name] == failuresMax || overloadedBelow(e.current.Report.Runs.Labelled(s.name), w.Rate) {
				continue
			}
			if !e.runOnce(ctx, r, s, w, round) {
				failed[s.name]++
				e.discardCluster(s.server)
			} else if s.fresh() {
				e.discardCluster(s.server)
			}
			e.failures = errors.Join(e.failures, e.save(e.current))
		}
	}
	first := steps[0]
	if r.method != compaction { // a JVM must have compiled all of its cleaner
		first.Duration.Duration = min(first.Duration.Duration, discardedDuration)
	}
	runRound(0, first)
	for round := 1; round <= r.rounds; round++ {
		for _, w := range steps {
			runRound(round, w)
		}
	}
}

// overloadedBelow reports whether every run at some lower rate carried less than 70 % of it. A run at rate would take long to drain, and show nothing new.
func overloadedBelow(runs lab.Runs, rate float64) bool {
	coped := func(r lab.Result) bool { return r.Error != "" || r.CarriedRate() >= 0.7*r.Workload.Rate }
	return slices.ContainsFunc(runs.ByWorkload(), func(step lab.Runs) bool { return step[0].Workload.Rate < rate && !slices.ContainsFunc(step, coped) })
}

// runOnce records one run and reports whether the server is fit for another.
func (e *experiment) runOnce(ctx context.Context, r row, s system, w lab.Workload, round int) bool {
	title := fmt.Sprintf("%s, round %d/%d, %s", w.Title(), round, r.rounds, s.name)
	w.Durability, e.observed = s.durability, nil
	if s.usesNativeClient() {
		w.Protocol = "native"
	}
	if s.server == "bare" || s.server == "bare-new" { // its files are in their final state from the start
		w.WarmUp.Duration = min(w.WarmUp.Duration, time.Second)
	}
	if err := e.ensureCluster(ctx, r, s, w); err != nil {
		if e.unlessMissing(s.name, err) != nil {
			e.record(title, lab.Result{Label: s.name, Workload: w}, err)
		}
		return false
	}
	c := e.clusters[s.server]
	if !e.admits(s, c) {
		return true
	}
	result := lab.Result{Label: s.name, Workload: w}
	run := func() (err error) {
		result, err = e.alone(ctx, func() (lab.Result, error) { return e.runWorkload(ctx, r, s, w, title) })
		return err
	}
	var err error
	if s.pinsLoad() {
		err = onOneCore(ctx, firstCore, run)
	} else {
		err = run()
	}
	err = cmp.Or(context.Cause(c.alive), err)
	if err == nil && round == 0 {
		log.Printf("%s: %v, discarded", title, result.Primary(result.Workload))
		return true
	}
	e.record(title, result, err)
	if err == nil && e.javaCheck && r.method.usesWorkload() && !r.onVolume() && s.speaksKafka() && !s.usesNativeClient() && suitsJava(w) {
		w.Name += crossCheckSuffix
		checked, err := e.alone(ctx, func() (lab.Result, error) { return e.runJava(ctx, s, c, w) })
		e.record(title+", ProducerPerformance", checked, err)
	}
	return err == nil
}

func (e *experiment) runWorkload(ctx context.Context, r row, s system, w lab.Workload, title string) (lab.Result, error) {
	c := e.clusters[s.server]
	if err := checkSpace(e.dataDir, w); err != nil && !r.onVolume() {
		return lab.Result{Label: s.name, Workload: w}, err
	}
	switch {
	case s.isDevice():
		return writeDevice(ctx, e.diskDir(), s, w)
	case r.method == javaProducer:
		return e.runJava(ctx, s, c, w)
	case r.method == redisBenchmark:
		return c.runRedisBenchmark(ctx, s, w)
	case r.method == workQueue:
		return e.runQueue(ctx, s, w)
	case r.method == subscribers:
		return e.runFanOut(ctx, s, w)
	case r.method == coldRead:
		return e.readCold(ctx, r, s, w)
	case r.method == replay:
		return e.readAgain(ctx, r, s, w)
	case r.method == compaction:
		return e.runCompaction(ctx, r, s, w, title)
	case r.method == leaderKill:
		return c.failOver(ctx, s, w, syscall.SIGKILL)
	case r.method == leaderFreeze:
		return c.failOver(ctx, s, w, syscall.SIGSTOP)
	case r.method == withNeighbor:
		return e.runWithNeighbor(ctx, w, c.targetFor(s), title)
	case r.method == withPauseProbe:
		return e.runWithProbe(ctx, w, c.targetFor(s), title)
	case r.onVolume():
		return e.runOnVolumes(ctx, w, c.targetFor(s), title)
	}
	return lab.Run(ctx, w, c.targetFor(s), progress(title))
}

// alone keeps a run apart from the writeback and file deletions of other runs.
func (e *experiment) alone(ctx context.Context, run func() (lab.Result, error)) (lab.Result, error) {
	if e.isolate {
		syscall.Sync()
		if !awaitIdleDevice(ctx, e.diskDir()) {
			e.note("The device was not idle before every run.")
		}
		defer awaitCleanup(ctx, e.diskDir(), freeBytes(e.diskDir()))
	}
	return run()
}

func (e *experiment) record(title string, result lab.Result, err error) {
	if err != nil {
		result.Error, e.failures = err.Error(), errors.Join(e.failures, fmt.Errorf("%s: %w", title, err))
		log.Printf("%s failed: %v", title, err)
	} else {
		log.Printf("%s: %v %s", title, result.Primary(result.Workload), result.Blocks)
	}
	if e.observed != nil {
		e.current.Observed[len(e.current.Report.Runs)], e.observed = e.observed, nil
	}
	e.current.Report.Runs = append(e.current.Report.Runs, result)
}

// progress logs every tenth status.
func progress(title string) func(string) {
	count := 0
	return func(status string) {
		if count++; count%10 == 0 {
			log.Printf("  %s, %s", title, status)
		}
	}
}

// ensureCluster starts the system's server unless it is running, and warms it for the row.
func (e *experiment) ensureCluster(ctx context.Context, r row, s system, w lab.Workload) (err error) {
	if r.method == javaProducer {
		if err := e.ensureJavaClient(ctx); err != nil {
			return err
		}
	}
	c := e.clusters[s.server]
	if c == nil {
		if c, err = e.addCluster(ctx, s, w.Replicas); err != nil {
			return err
		}
	}
	e.noteVersion(s, c)
	return e.warm(ctx, r, s, c, w)
}

// addCluster starts a server, which runs until no further row needs it.
func (e *experiment) addCluster(ctx context.Context, s system, nodes int) (*cluster, error) {
	log.Printf("starting %s (nodes: %d)", s.server, nodes)
	c, err := e.start(ctx, e.options, s, nodes, e.freePorts())
	if err == nil {
		e.clusters[s.server] = c
		e.noteVersion(s, c)
	}
	return c, err
}

// freePorts returns the first range that no running cluster has.
func (e *experiment) freePorts() int {
	taken := map[int]bool{}
	for _, c := range e.clusters {
		taken[c.port] = true
	}
	port := e.port
	for taken[port] {
		port += portsPerCluster
	}
	return port
}

func (e *experiment) noteVersion(s system, c *cluster) {
	if c.version != "" {
		e.note("`%s`: %s", s.server, c.version)
	}
}

// discardCluster stops a server that must not be used again, as after a failed run, and keeps its log.
func (e *experiment) discardCluster(server string) {
	if c := e.clusters[server]; c != nil {
		c.stop()
		delete(e.clusters, server)
		e.failures = errors.Join(e.failures, keepCopy(c.log.Name()))
	}
}

// stopUnused stops the clusters that the next rows with the same number of nodes do not need.
func (e *experiment) stopUnused(next []row) {
	for server, c := range e.clusters {
		uses := func(r row) bool {
			return r.order() == c.nodes && slices.ContainsFunc(r.systems, func(s system) bool { return s.server == server })
		}
		if !slices.ContainsFunc(next, uses) {
			c.stop()
			delete(e.clusters, server)
		}
	}
}
