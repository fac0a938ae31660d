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
	"strings"
	"syscall"
	"time"

	"ringlog/internal/bench/lab"
)

// failuresMax is how often a system may fail in a row of the table before its remaining rounds are skipped.
const failuresMax = 2

// experiment is one invocation's runs.
type experiment struct {
	*options
	report lab.Report
	// clusters are running, by server. They all have the same number of nodes.
	clusters map[string]*cluster
	ports    map[string]int // by server
	failures error
	start    func(ctx context.Context, o *options, s system, nodes, port int) (*cluster, error)
	isolate  bool // wait for the disk between runs
}

func newExperiment(o *options) *experiment {
	return &experiment{options: o, report: lab.NewReport(), clusters: map[string]*cluster{}, ports: map[string]int{}, start: startCluster}
}

func measure(ctx context.Context, o *options) (lab.Report, error) {
	if o.rounds < 1 {
		return lab.Report{}, errors.New("-rounds must be at least 1")
	}
	rows, err := o.selectedRows()
	if err != nil {
		return lab.Report{}, err
	}
	if fmt.Fprintln(os.Stderr, schedule(rows, o.rounds)); o.dryRun {
		return lab.Report{}, nil
	}
	if err := errors.Join(os.MkdirAll(o.dataDir, 0o755), o.buildRinglog(ctx), keepCopy(o.resultsPath())); err != nil {
		return lab.Report{}, err
	}
	e := newExperiment(o)
	e.isolate = true
	e.describe(ctx)
	err = e.measureRows(ctx, rows)
	return e.report, err
}

func (o *options) resultsPath() string { return filepath.Join(o.out, "results.json") }

// keepCopy renames a file, if it exists, so that it is not overwritten.
func keepCopy(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	extension := filepath.Ext(path)
	return os.Rename(path, strings.TrimSuffix(path, extension)+info.ModTime().Format("-20060102-150405")+extension)
}

// describe records how to repeat the experiment, without this machine's paths.
func (e *experiment) describe(ctx context.Context) {
	var rows []string
	for row := range strings.SplitSeq(e.rows, ",") {
		rows = append(rows, filepath.Base(row))
	}
	command := fmt.Sprintf("go run ./tools/peers -rows %s -rounds %d -warm-max %v", strings.Join(rows, ","), e.rounds, e.warmMax)
	if e.systems != "" {
		command += " -systems " + e.systems
	}
	if e.javaCheck {
		command += " -cross-check"
	}
	fileSystem, err := output(exec.CommandContext(ctx, "findmnt", "--first-only", "--noheadings", "--output", "FSTYPE", "--target", e.dataDir))
	if err != nil {
		fileSystem = "an unknown file system"
	}
	e.note("%s, on %s: `%s`", time.Now().Format(time.DateOnly), fileSystem, strings.Join(append([]string{command}, e.overrides...), " -set "))
}

func (e *experiment) note(format string, arguments ...any) {
	e.report.Notes = appendNew(e.report.Notes, fmt.Sprintf(format, arguments...))
}

// measureRows ends at once if a server of the first row does not start. Later failures cost only their own runs.
func (e *experiment) measureRows(ctx context.Context, rows []row) error {
	defer e.stopClusters()
	for _, s := range rows[0].systems {
		if err := e.ensureCluster(ctx, s, rows[0].Replicas); err != nil {
			return err
		}
	}
	for i, r := range rows {
		if i > 0 && r.Replicas != rows[i-1].Replicas {
			e.stopClusters()
		}
		e.measureRow(ctx, r)
	}
	return errors.Join(e.failures, context.Cause(ctx))
}

// measureRow rotates the order of the systems, so that each takes a different position in each round.
func (e *experiment) measureRow(ctx context.Context, r row) {
	failed := map[string]int{}
	for round := range e.rounds {
		for i := range r.systems {
			s := r.systems[(i+round)%len(r.systems)]
			if ctx.Err() != nil || failed[s.name] == failuresMax {
				continue
			}
			if !e.runOnce(ctx, s, r.Workload, fmt.Sprintf("%s, round %d/%d, %s", r.Title(), round+1, e.rounds, s.name)) {
				failed[s.name]++
				e.discardCluster(s.server)
			}
			e.failures = errors.Join(e.failures, e.save())
		}
	}
}

// runOnce records one run and reports whether it succeeded.
func (e *experiment) runOnce(ctx context.Context, s system, w lab.Workload, title string) bool {
	w.Durability = s.durability
	if err := e.ensureCluster(ctx, s, w.Replicas); err != nil {
		e.record(title, lab.Result{Label: s.name, Workload: w}, err)
		return false
	}
	c := e.clusters[s.server]
	c.target.Label = s.name
	result, err := e.alone(ctx, func() (lab.Result, error) { return lab.Run(ctx, w, c.target, progress(title)) })
	err = cmp.Or(context.Cause(c.alive), err)
	e.record(title, result, err)
	if err == nil && e.javaCheck && c.target.Driver == nil && c.target.Dial == nil && produceOnly(w) {
		checked, err := e.alone(ctx, func() (lab.Result, error) { return e.crossCheck(ctx, result, c.target) })
		e.record(title+", ProducerPerformance", checked, err)
	}
	return err == nil
}

// alone keeps a run apart from the writeback and file deletions of other runs.
func (e *experiment) alone(ctx context.Context, run func() (lab.Result, error)) (lab.Result, error) {
	if e.isolate {
		syscall.Sync()
		if !awaitIdleDevice(ctx, e.dataDir) {
			e.note("The device was not idle before every run.")
		}
		defer awaitCleanup(ctx, e.dataDir, freeBytes(e.dataDir))
	}
	return run()
}

// save replaces the results atomically, so that a full disk does not destroy the earlier ones.
func (e *experiment) save() error {
	path := e.resultsPath()
	if err := lab.Save(path+".tmp", e.report.WriteJSON); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}

func (e *experiment) record(title string, result lab.Result, err error) {
	if err != nil {
		result.Error, e.failures = err.Error(), errors.Join(e.failures, fmt.Errorf("%s: %w", title, err))
		log.Printf("%s failed: %v", title, err)
	} else {
		log.Printf("%s: %v", title, result.Primary(result.Workload))
	}
	e.report.Runs = append(e.report.Runs, result)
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

func (e *experiment) ensureCluster(ctx context.Context, s system, nodes int) error {
	if e.clusters[s.server] != nil {
		return nil
	}
	log.Printf("starting %s (nodes: %d)", s.server, nodes)
	e.ports[s.server] = cmp.Or(e.ports[s.server], e.port+portsPerCluster*len(e.ports))
	c, err := e.start(ctx, e.options, s, nodes, e.ports[s.server])
	if err != nil {
		return err
	}
	e.clusters[s.server] = c
	e.note("%s: %s", s.server, c.version)
	_, err = e.alone(ctx, func() (lab.Result, error) { return lab.Result{}, e.warm(ctx, s, c) })
	return err
}

// discardCluster stops a server after a failed run, which may have left it degraded, and keeps its log.
func (e *experiment) discardCluster(server string) {
	if c := e.clusters[server]; c != nil {
		c.stop()
		delete(e.clusters, server)
		e.failures = errors.Join(e.failures, keepCopy(c.log.Name()))
	}
}

func (e *experiment) stopClusters() {
	for _, c := range e.clusters {
		c.stop()
	}
	clear(e.clusters)
}
