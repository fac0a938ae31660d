package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ringlog/internal/lab"
)

// experiment is one invocation's runs.
type experiment struct {
	*options
	selected []system
	report   lab.Report
	// clusters are running, by server. They all have the same number of nodes.
	clusters map[string]*cluster
	failures error
}

func measure(ctx context.Context, o *options) (lab.Report, error) {
	e := experiment{options: o, report: lab.NewReport(), clusters: map[string]*cluster{}}
	defer e.stopClusters()
	rows, err := e.prepare(ctx)
	if err != nil {
		return e.report, err
	}
	for _, nodes := range slices.Sorted(maps.Keys(rows)) {
		for _, w := range rows[nodes] {
			if err := e.measureRow(ctx, w); err != nil {
				return e.report, err
			}
		}
		e.stopClusters()
	}
	return e.report, e.failures
}

// prepare checks the options and returns the rows by the number of nodes they need.
func (e *experiment) prepare(ctx context.Context) (rows map[int][]lab.Workload, err error) {
	if e.rounds < 1 {
		return nil, errors.New("-rounds must be at least 1")
	}
	if e.selected, err = e.selectedSystems(); err != nil {
		return nil, err
	}
	rows = map[int][]lab.Workload{}
	for name := range strings.SplitSeq(e.rows, ",") {
		w, err := lab.Load(name, e.overrides...)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(e.selected, func(s system) bool { return s.supports(w) }) {
			return nil, fmt.Errorf("none of the selected systems supports row %s", name)
		}
		rows[w.Replicas] = append(rows[w.Replicas], w.Steps()...)
	}
	if err := os.MkdirAll(e.dataDir, 0o755); err != nil {
		return nil, err
	}
	e.describe(ctx)
	return rows, e.buildRinglog(ctx)
}

// describe records how to repeat the experiment, without this machine's paths.
func (e *experiment) describe(ctx context.Context) {
	var rows, names []string
	for row := range strings.SplitSeq(e.rows, ",") {
		rows = append(rows, filepath.Base(row))
	}
	for _, s := range e.selected {
		names = append(names, s.name)
	}
	command := fmt.Sprintf("go run ./tools/peers -rows %s -systems %s -rounds %d -warm-max %v", strings.Join(rows, ","), strings.Join(names, ","), e.rounds, e.warmMax)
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

// measureRow rotates the order of the systems, so that each takes a different position in each round.
func (e *experiment) measureRow(ctx context.Context, w lab.Workload) error {
	able := slices.DeleteFunc(slices.Clone(e.selected), func(s system) bool { return !s.supports(w) })
	for _, s := range able {
		if err := e.ensureCluster(ctx, s, w.Replicas); err != nil {
			return err
		}
	}
	for round := range e.rounds {
		for i := range able {
			s := able[(i+round)%len(able)]
			if err := e.runOnce(ctx, s, w, fmt.Sprintf("%s, round %d/%d, %s", w.Title(), round+1, e.rounds, s.name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// runOnce records one run. A failed run does not end the experiment unless its server has exited.
func (e *experiment) runOnce(ctx context.Context, s system, w lab.Workload, title string) error {
	c := e.clusters[s.server]
	c.target.Label, w.Durability = s.name, s.durability
	syscall.Sync() // the previous run's dirty pages must not slow this one
	result, err := lab.Run(ctx, w, c.target, progress(title))
	e.record(title, result, err)
	if err == nil && e.javaCheck && c.target.Driver == nil && produceOnly(w) {
		syscall.Sync()
		result, err = e.crossCheck(ctx, result, c.target)
		e.record(title+", ProducerPerformance", result, err)
	}
	return errors.Join(lab.Save(filepath.Join(e.out, "results.json"), e.report.WriteJSON), context.Cause(ctx), context.Cause(c.alive))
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
	c, err := startCluster(ctx, e.options, s, nodes, e.port+portsPerCluster*len(e.clusters))
	if err != nil {
		return err
	}
	e.clusters[s.server] = c
	e.note("%s: %s", s.server, c.version)
	return e.warm(ctx, s, c)
}

func (e *experiment) stopClusters() {
	for _, c := range e.clusters {
		c.stop()
	}
	clear(e.clusters)
}
