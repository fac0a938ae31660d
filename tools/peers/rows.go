package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/bench/lab"
	"ringlog/internal/drill/loopdev"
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
	volume     loopdev.Spec
	method
}

// runLength is an entry of -runs.
type runLength struct {
	rounds   int
	duration time.Duration
}

func (o *options) setRuns(list string) error {
	for entry := range strings.SplitSeq(list, ",") {
		name, value, _ := strings.Cut(entry, "=")
		count, length, _ := strings.Cut(value, "x")
		rounds, _ := strconv.Atoi(count)
		duration, _ := time.ParseDuration(length)
		if rounds < 1 || duration <= 0 {
			return fmt.Errorf("%q is not of the form volume=2x20s", entry)
		}
		if err := checkPublished(name); err != nil {
			return err
		}
		o.runs[name] = runLength{rounds, duration}
	}
	return nil
}

// runsOf prefers a row's entry in -runs to that of its section.
func (o *options) runsOf(row string) runLength {
	for _, s := range sections {
		if s.has(row) {
			return cmp.Or(o.runs[row], o.runs[s.name])
		}
	}
	return runLength{}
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
	runs := o.runsOf(d.name)
	if runs.rounds > 0 && d.task != nil {
		return r, errors.New("-runs cannot set its length: use -rounds")
	}
	r = row{name: d.name, task: d.task, volume: d.volume, method: d.method, rounds: cmp.Or(runs.rounds, o.rounds, pick(o.profile, 1, cmp.Or(d.rounds, 3), 5)), congestion: o.congestion}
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
		w.Rate, w.PrefillBytes, w.BacklogBytes = w.Rate/20, w.PrefillBytes/100, w.BacklogBytes/100
	}
	r.name, r.workload.Duration.Duration = r.workload.Name, cmp.Or(runs.duration, r.workload.Duration.Duration)
	r.systems, err = o.systemsOf(r.workload, own, d)
	foreign := slices.ContainsFunc(r.systems, func(s system) bool { return !s.speaksKafka() })
	if r.onVolume() && foreign {
		err = errors.New("only Ringlog and Kafka run on a limited volume")
	}
	if r.java && (!suitsJava(r.workload) || r.workload.Keys > 0 || foreign) {
		err = errors.New("ProducerPerformance only produces records without keys, to one topic of Ringlog or Kafka")
	}
	return r, err
}

// lengthFor returns the runs that a system gets.
func (r row) lengthFor(s system) runLength {
	if r.onVolume() && s.name == "kafka-fsync" {
		return runLength{1, min(r.workload.Duration.Duration, kafkaFsyncDuration)}
	}
	return runLength{r.rounds, r.workload.Duration.Duration}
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
			runs := r.lengthFor(s)
			steps := len(r.workload.Steps())
			if r.maxP99 > 0 {
				steps = coarseSearch.StepsMax
			}
			total += time.Duration(runs.rounds*steps) * (r.workload.WarmUp.Duration + runs.duration)
		}
		text += "\n"
	}
	return fmt.Sprintf("%s%v of load in the rows with systems, plus startup, warming, prefill and cleanup", text, total)
}
