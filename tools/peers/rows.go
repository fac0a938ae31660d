package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ringlog/internal/bench/lab"
)

const publishedRows = "bulk,partitions,latency,connections,ping,read,tail,scan,replicated"

// publishedSystems are the systems that BENCHMARKS.md compares in each row.
var publishedSystems = map[string]string{
	"bulk":        defaultSystems + ",ringlog-512m",
	"partitions":  "ringlog,kafka",
	"latency":     "ringlog,kafka,bare",
	"connections": "ringlog,kafka",
	"ping":        "ringlog,ringlog-written,kafka,bare",
	"read":        "ringlog,kafka",
	"tail":        "ringlog",
	"scan":        "ringlog",
	"replicated":  "ringlog,kafka",
}

// row is a workload at one rate, and the systems that run it.
type row struct {
	lab.Workload
	systems []system
}

// selectedRows parses -rows. It sorts by the number of nodes, so that each cluster is started and warmed once.
func (o *options) selectedRows() (rows []row, _ error) {
	for entry := range strings.SplitSeq(o.rows, ",") {
		name, own, _ := strings.Cut(strings.TrimSpace(entry), ":")
		w, err := lab.Load(name, o.overrides...)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(rows, func(r row) bool { return r.Name == w.Name }) {
			return nil, fmt.Errorf("two rows are named %q", w.Name)
		}
		systems, err := o.systemsOf(w, own)
		if err != nil {
			return nil, fmt.Errorf("row %s: %w", name, err)
		}
		for _, step := range w.Steps() {
			rows = append(rows, row{step, systems})
		}
	}
	slices.SortStableFunc(rows, func(a, b row) int { return a.Replicas - b.Replicas })
	return rows, nil
}

// systemsOf prefers a row's own list to -systems, and that to the published systems.
func (o options) systemsOf(w lab.Workload, own string) ([]system, error) {
	if o.systems = cmp.Or(strings.ReplaceAll(own, "+", ","), o.systems); o.systems == "" && !o.hasBaseline() {
		o.systems = publishedSystems[w.Name]
	}
	selected, err := o.selectedSystems()
	unable := func(s system) bool { return !s.supports(w) }
	able := slices.DeleteFunc(slices.Clone(selected), unable)
	if len(able) < len(selected) && (own != "" || len(able) == 0) {
		return nil, fmt.Errorf("%s does not support this workload", selected[slices.IndexFunc(selected, unable)].name)
	}
	return able, err
}

// schedule describes the runs and their length.
func schedule(rows []row, rounds int) (text string) {
	var total time.Duration
	for _, r := range rows {
		text += r.Title() + ":"
		for _, s := range r.systems {
			text += " " + s.name
			total += time.Duration(rounds) * (r.WarmUp.Duration + r.Duration.Duration)
		}
		text += "\n"
	}
	return fmt.Sprintf("%s%v of load, plus startup, warming, prefill and cleanup", text, total)
}
