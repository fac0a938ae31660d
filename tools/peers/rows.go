package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"ringlog/internal/bench/lab"
)

// row is a workload and the systems that run it, a task, or both.
type row struct {
	name       string
	workload   lab.Workload
	systems    []system
	task       *task
	unprepared error // from the task's prepare
	rounds     int
	congestion string // empty for the host's
}

// order is the number of nodes. Tasks start their own servers and come last.
func (r row) order() int {
	if r.task != nil {
		return math.MaxInt16
	}
	return r.workload.Replicas
}

// selectedRows parses -rows.
func (o *options) selectedRows() (rows []row, _ error) {
	for entry := range strings.SplitSeq(o.rows, ",") {
		name, own, _ := strings.Cut(strings.TrimSpace(entry), ":")
		d, published := definitionOf(name)
		if !published {
			d = definition{workload: name}
		}
		r, err := o.newRow(d, own)
		if err != nil {
			return nil, fmt.Errorf("row %s: %w", name, err)
		}
		if slices.ContainsFunc(rows, func(other row) bool { return other.name == r.name }) {
			return nil, fmt.Errorf("two rows are named %q", r.name)
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// newRow applies the profile and the flags to a definition. own are the systems after the row's colon.
func (o *options) newRow(d definition, own string) (r row, err error) {
	r = row{name: d.name, task: d.task, rounds: cmp.Or(o.rounds, pick(o.profile, 1, cmp.Or(d.rounds, 3), 5)), congestion: o.congestion}
	if d.name != "" {
		r.congestion = cmp.Or(o.congestion, d.congestion, "reno")
	}
	if r.congestion == "host" {
		r.congestion = ""
	}
	if d.task != nil && d.systems == "" {
		if own != "" {
			err = errors.New("it has no systems to choose from")
		}
		return r, err
	}
	if r.workload, err = lab.Load(cmp.Or(d.workload, d.name), append(d.overrides(o.profile), o.overrides...)...); err != nil {
		return r, err
	}
	if w := &r.workload; o.profile == smoke {
		w.Rate, w.PrefillBytes = w.Rate/20, w.PrefillBytes/100
	}
	r.name = r.workload.Name
	r.systems, err = o.systemsOf(r.workload, own, d)
	return r, err
}

// systemsOf prefers a row's own list to -systems, and that to the published systems.
func (o options) systemsOf(w lab.Workload, own string, d definition) ([]system, error) {
	published := strings.Fields(d.systems + pick(o.profile, " "+d.fullSystems, "", " "+d.fullSystems))
	if !o.hasBaseline() {
		published = slices.DeleteFunc(published, func(name string) bool { return name == "baseline" })
	} else if o.rows != "" && published != nil {
		published = append(published, "baseline")
	}
	o.systems = cmp.Or(strings.ReplaceAll(own, "+", ","), o.systems, strings.Join(published, ","))
	selected, err := o.selectedSystems()
	unable := func(s system) bool { return !s.supports(w) }
	able := slices.DeleteFunc(slices.Clone(selected), unable)
	if len(able) < len(selected) && (own != "" || len(able) == 0) {
		return nil, fmt.Errorf("%s does not support this workload", selected[slices.IndexFunc(selected, unable)].name)
	}
	return able, err
}

// schedule describes the runs and their length.
func schedule(rows []row) (text string) {
	var total time.Duration
	for _, r := range rows {
		text += r.name + ":"
		for _, s := range r.systems {
			text += " " + s.name
			total += time.Duration(r.rounds*len(r.workload.Steps())) * (r.workload.WarmUp.Duration + r.workload.Duration.Duration)
		}
		text += "\n"
	}
	return fmt.Sprintf("%s%v of load in the rows with systems, plus startup, warming, prefill and cleanup", text, total)
}
