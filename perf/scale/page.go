package scale

import (
	"fmt"
	"slices"

	"ringlog/internal/base/chart"
	"ringlog/perf/lab"
)

// Page lays out a report that has at least one point.
func (r Report) Page() chart.Page {
	sections := []chart.Section{{Title: "Shard counts", Tables: []chart.Table{r.overview()}, Charts: []chart.Chart{
		r.plot("Throughput", "MB/s", Trial.throughput), r.plot("Efficiency", "MB per broker CPU second", Trial.efficiency)}}}
	if r.Serial != nil {
		sections = append(sections, chart.Section{Title: "Stages", Tables: []chart.Table{r.stages()}})
	}
	return chart.Page{Title: "Ringlog shard scaling", Sections: append(sections,
		chart.Section{Title: "Result", Tables: []chart.Table{r.measures()}, Text: r.limits()}, chart.Section{Title: "Conditions", Text: r.conditions()})}
}

func percent(share float64) string { return fmt.Sprintf("%.1f %%", 100*share) }

func (r Report) overview() chart.Table {
	table := chart.Table{Header: []string{"SHARDS", "IN USE", "MB/S", "MB PER BROKER CPU SECOND", "BROKER CORES", "LIMIT"}}
	for _, p := range r.Points {
		table.Rows = append(table.Rows, []string{fmt.Sprint(p.Shards), fmt.Sprint(p.ShardsInUse), lab.Spread(p.each(Trial.throughput)), lab.Spread(p.each(Trial.efficiency)),
			chart.Number(lab.Median(p.each(Trial.brokerCores))), p.Limit.Stage + lab.Qualifier(p.Runs().Conditions())})
	}
	return table
}

func (r Report) plot(title, unit string, value func(Trial) float64) chart.Chart {
	c := chart.Chart{Title: title, YLabel: unit, Bars: true, Series: make([]chart.Series, 1)}
	for i, p := range r.Points {
		values := p.each(value)
		c.Categories = append(c.Categories, label(p.Shards))
		c.Series[0].Points = append(c.Series[0].Points, chart.Point{X: float64(i), Y: lab.Median(values), Low: slices.Min(values), High: slices.Max(values)})
	}
	return c
}

func (r Report) stages() chart.Table {
	most := r.Points[len(r.Points)-1]
	table := chart.Table{Header: []string{fmt.Sprintf("STAGE AT %d SHARDS", most.Shards), "CPU", "GOROUTINES", "BUSIEST", "SERIAL"}}
	for _, s := range most.Stages {
		row := []string{s.Name, percent(s.Share), fmt.Sprint(s.Goroutines), percent(s.BusiestShare), "no"}
		if s.Serial {
			row[4] = "yes"
		} else if s.Name == runtimeStage {
			row[2], row[3] = "-", "-"
		}
		if s.Share >= 0.01 || s.Name == r.Serial.Stage {
			table.Rows = append(table.Rows, row)
		}
	}
	return table
}

func (r Report) measures() chart.Table {
	table := chart.Table{Header: []string{"MEASURE", "VALUE"}}
	for _, p := range r.Points[1:] {
		table.Rows = append(table.Rows, []string{fmt.Sprintf("Bytes per broker CPU second, %d shards over %d", p.Shards, r.Points[0].Shards), lab.Spread(p.efficiencyOver(r.Points[0]))})
	}
	share := limitUnknown
	if s := r.Serial; s != nil && s.Stage == "" {
		share = fmt.Sprintf("none in %d samples", s.Samples)
	} else if s != nil {
		share = fmt.Sprintf("1/%.1f = %s [%.1f..%.1f]", 1/s.Share, percent(s.Share), 100*slices.Min(s.Rounds), 100*slices.Max(s.Rounds))
	}
	table.Rows = append(table.Rows, []string{"Largest CPU share of a serial stage", share})
	return table
}

func (r Report) limits() (lines []string) {
	for _, p := range r.Points {
		lines = append(lines, fmt.Sprintf("Limit with %s: %s (%s).", label(p.Shards), p.Limit.Stage, p.Limit.Evidence))
	}
	if s := r.Serial; s == nil {
		lines = append(lines, "The serial share is not known: "+r.NoSerialReason+".")
	} else if s.Stage != "" {
		lines = append(lines, fmt.Sprintf("The largest serial stage is %s: %.0f of %d samples, or %s CPU seconds per stored GB. Samples cover %s of the CPU time.",
			s.Stage, s.Share*float64(s.Samples), s.Samples, chart.Number(s.SecondsPerGB), percent(s.Coverage)))
	}
	waits := map[string]float64{}
	most := r.Points[len(r.Points)-1]
	for _, t := range most.Trials {
		_, locks := t.busiest()
		for locker, share := range locks {
			waits[locker] += share / float64(len(most.Trials))
		}
	}
	if locker, share := largest(waits); share >= 0.01 {
		lines = append(lines, fmt.Sprintf("Serial shares exclude mutexes. With %s, goroutines waited most in %s: %s of the time.", label(most.Shards), locker, percent(share)))
	}
	return lines
}

func (r Report) conditions() []string {
	var runs lab.Runs
	for _, p := range r.Points {
		runs = append(runs, p.Runs()...)
	}
	w := runs[0].Workload
	lines := []string{"Figures are the median [minimum..maximum] of the rounds; CPU shares are of all rounds together.",
		fmt.Sprintf("%s: %s, TCP %s.", w.Title(), runs.Caption(), r.Environment.Congestion), "Setup: " + runs.Terms() + ".", lab.Report{Environment: r.Environment}.Machine()}
	most := r.Points[len(r.Points)-1]
	if most.ShardsInUse < float64(most.Shards) {
		lines = append(lines, "A broker takes another shard into use only while a shard's thread is saturated and a CPU is idle. To use all of them, pass --broker-set ringlog.shard.placement=even.")
	}
	if shards := most.Shards * w.Replicas; float64(shards) > r.Cores {
		lines = append(lines, fmt.Sprintf("Up to %d shards shared %g cores, which shows their cost but not their speed-up.", shards, r.Cores))
	}
	if r.Error != "" {
		lines = append(lines, "The sweep is incomplete: "+r.Error)
	}
	return slices.Concat(lines, runs.ConditionLines(), runs.OtherWarnings())
}
