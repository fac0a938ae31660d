package scale

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"ringlog/perf"
	"ringlog/perf/lab"
)

// Kind identifies a Report among the JSON reports of ringlog perf.
const Kind = "scale"

// Report is the JSON document of a sweep.
type Report struct {
	Kind        string           `json:"kind"`
	Environment perf.Environment `json:"environment"`
	// Cores were shared by the brokers and the generator.
	Cores    float64  `json:"usable_cores"`
	Settings []string `json:"broker_settings,omitempty"`
	// Points are in order of shard count.
	Points []Point `json:"points"`
	// Serial is measured at the most shards. If it could not be, it is nil and NoSerialReason says why.
	Serial         *Serial `json:"serial"`
	NoSerialReason string  `json:"no_serial_reason,omitempty"`
	// Error is set if the sweep ended early.
	Error string `json:"error,omitempty"`
}

// Point summarizes one shard count. Figures are medians of the rounds, or 0 if they were not measured.
type Point struct {
	Shards      int     `json:"shards"`
	ShardsInUse float64 `json:"shards_in_use"`
	MBPerSecond float64 `json:"mb_per_s"`
	Efficiency  float64 `json:"mb_per_broker_cpu_second"`
	// EfficiencyRatio compares Efficiency with that of the fewest shards, round by round.
	EfficiencyRatio float64 `json:"efficiency_ratio"`
	Limit           Limit   `json:"limit"`
	Stages          []Stage `json:"stages"`
	Trials          []Trial `json:"trials"`
}

// WriteJSON writes what ringlog plan --measured reads.
func (r Report) WriteJSON(w io.Writer) error { return json.NewEncoder(w).Encode(r) }

func (t Trial) inUse() float64      { return float64(t.ShardsInUse) }
func (t Trial) throughput() float64 { return t.Run.Produce.MBPerSecond }
func (t Trial) efficiency() float64 { return ratio(t.throughput(), t.brokerCores()) }

func (p Point) each(value func(Trial) float64) (values []float64) {
	for _, t := range p.Trials {
		values = append(values, value(t))
	}
	return values
}

// Runs returns the runs without tracing.
func (p Point) Runs() (runs lab.Runs) {
	for _, t := range p.Trials {
		runs = append(runs, t.Run)
	}
	return runs
}

func (p Point) efficiencyOver(base Point) (ratios []float64) {
	for round := range min(len(p.Trials), len(base.Trials)) {
		if divisor := base.Trials[round].efficiency(); divisor > 0 {
			ratios = append(ratios, p.Trials[round].efficiency()/divisor)
		}
	}
	return ratios
}

func newReport(m machine, trials []Trial) Report {
	r := Report{Kind: Kind, Environment: perf.CurrentEnvironment(), Cores: m.usable}
	byShards := map[int][]Trial{}
	for _, t := range trials {
		byShards[t.Shards] = append(byShards[t.Shards], t)
	}
	for _, shards := range slices.Sorted(maps.Keys(byShards)) {
		p := Point{Shards: shards, Trials: byShards[shards], Stages: stagesOf(byShards[shards])}
		p.MBPerSecond, p.Efficiency = lab.Median(p.each(Trial.throughput)), lab.Median(p.each(Trial.efficiency))
		p.ShardsInUse = lab.Median(p.each(Trial.inUse))
		r.Points = append(r.Points, p)
	}
	r.findSerial()
	for i, p := range r.Points {
		var limits []Limit
		for _, t := range p.Trials {
			limit := t.limit(m, p.Stages)
			if limit.Stage == limitParallel && r.Serial == nil { // the stage may as well be serial
				limit.Stage = limitUnknown
			}
			limits = append(limits, limit)
		}
		r.Points[i].Limit, r.Points[i].EfficiencyRatio = majority(limits), lab.Median(p.efficiencyOver(r.Points[0]))
	}
	return r
}

func (r *Report) findSerial() {
	if len(r.Points) == 0 {
		return
	}
	fewest, most := r.Points[0], r.Points[len(r.Points)-1]
	if most.Shards < 2*fewest.Shards {
		r.NoSerialReason = "the largest count in --shards must be at least twice the smallest to show which work spreads"
		return
	}
	for _, p := range r.Points {
		for i, stage := range p.Stages {
			p.Stages[i].Serial = isSerial(stage.Name, fewest, most)
		}
	}
	if _, samples := pool(fewest.Trials...); samples >= samplesMin {
		r.Serial = largestSerial(most.Stages, most.Trials)
	}
	if r.Serial == nil {
		r.NoSerialReason = fmt.Sprintf("the smallest and largest shard counts need %d CPU samples each, so raise --duration or --rounds", samplesMin)
	}
}
