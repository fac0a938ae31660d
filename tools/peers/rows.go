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

	"ringlog/perf/lab"
	"ringlog/test/kit/volume"
)

// row is a workload and the systems that run it.
type row struct {
	name       string
	workload   lab.Workload
	systems    []system
	rounds     int
	congestion string // empty for the host's
	volume     volume.Speed
	method     method
}

// identity changes with anything that a saved result depends on, except for the commit.
func (o *options) identity(r row) string {
	var names []string
	for _, s := range r.systems {
		names = append(names, s.name)
	}
	return fmt.Sprint(r.workload, names, r.rounds, r.congestion, r.volume, r.volume.DirtyBytes, r.method, o.dataDir, o.javaOptions, o.kafkaJars, o.touchMemory, o.warmMax)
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
			return fmt.Errorf("%q is not of the form volume=3x20s", entry)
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

// order is the number of nodes. The NIC lab starts its own servers and comes last.
func (r row) order() int {
	if r.method == shapedLinks {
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
	r = row{name: d.name, volume: d.volume, method: d.method, rounds: cmp.Or(runs.rounds, o.rounds, pick(o.profile, 1, cmp.Or(d.rounds, runsMin), 5)), congestion: o.congestion}
	if d.method == longRun {
		r.rounds = cmp.Or(runs.rounds, 1)
	}
	if d.name != "" {
		r.congestion = cmp.Or(o.congestion, "reno")
	}
	if r.congestion == "host" {
		r.congestion = ""
	}
	if o.publish && r.rounds < d.method.runsNeeded() {
		return r, fmt.Errorf("publishing needs at least %d runs", runsMin)
	}
	if r.workload, err = lab.Load(cmp.Or(d.workload, d.name), append(d.overrides(o.profile), o.overrides...)...); err != nil {
		return r, err
	}
	if w := &r.workload; o.profile == smoke {
		w.Rate, w.PrefillBytes, w.BacklogBytes = w.Rate/20, w.PrefillBytes/100, w.BacklogBytes/100
	}
	r.name, r.workload.Duration.Duration = r.workload.Name, cmp.Or(runs.duration, r.workload.Duration.Duration)
	r.systems, err = o.systemsOf(r.workload, own, d)
	if err != nil {
		return r, err
	}
	return r, r.checkSystems()
}

// checkSystems rejects systems that the row's device or method cannot measure.
func (r row) checkSystems() error {
	interruptsBroker := r.method == coldRead || r.method == replay || r.method == compaction || r.method == leaderKill || r.method == leaderFreeze
	for _, s := range r.systems {
		switch {
		case r.method == javaProducer && (!suitsJava(r.workload) || r.workload.Keys > 0 || !s.speaksKafka()):
			return errors.New("ProducerPerformance only produces records without keys, to one topic of Ringlog or Kafka")
		case r.onVolume() && !s.speaksKafka() && !s.speaksRedis() && !s.isDevice():
			return errors.New("only Ringlog, Kafka, Redis and device run on a volume")
		case r.method.delegated() && s.name != "ringlog", r.method != plainRun && s.isDevice(), interruptsBroker && s.usesTLS(),
			s.speaksRedis() != (r.method == redisBenchmark), s.usesNativeClient() && !r.method.usesWorkload(),
			s.speaksLines() != (r.method == subscribers && !s.isJetStream()),
			r.method == workQueue && (s.usesTLS() || !s.speaksKafka() && !s.isJetStream()):
			return fmt.Errorf("%s does not support this row", s.name)
		}
	}
	return nil
}

// systemsOf prefers a row's own list to -systems, and that to the published systems.
func (o options) systemsOf(w lab.Workload, own string, d definition) ([]system, error) {
	published := strings.Fields(d.systems)
	if o.hasBaseline() && len(published) > 0 && !d.method.delegated() && d.method != longRun && d.method != redisBenchmark && d.method != subscribers {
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
			steps := len(r.workload.Steps())
			warmUp, duration := r.workload.WarmUp.Duration, r.workload.Duration.Duration
			total += warmUp + min(duration, discardedDuration) + time.Duration(r.rounds*steps)*(warmUp+duration)
		}
		text += "\n"
	}
	return fmt.Sprintf("%s%v of load, plus startup, warming, prefill and cleanup", text, total)
}
