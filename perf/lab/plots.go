package lab

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/HdrHistogram/hdrhistogram-go"

	"ringlog/internal/base/chart"
	"ringlog/perf"
)

// Machine describes where the generator ran.
func (r Report) Machine() string {
	e := r.Environment
	return fmt.Sprintf("%s, %d cores, %s, %s.", e.CPU, e.Cores, e.Kernel, e.Go)
}

// Page lays the report out for HTML, with extra sections after the overview.
func (r Report) Page(extra ...chart.Section) chart.Page {
	conclusions := r.Conclusions()
	r.Runs = r.Runs.forDisplay()
	overview := chart.Section{Title: "Overview", Tables: []chart.Table{r.Runs.Overview()},
		Text:   []string{"Figures are the median [minimum..maximum] over runs. " + legend},
		Charts: nonEmpty(r.Runs.throughputPlot(), r.Runs.bars("Produce latency, log scale", p99, true), r.Runs.loadPlot())}
	page := chart.Page{Title: "Ringlog benchmark report", Sections: append([]chart.Section{conclusions, overview}, extra...)}
	for _, runs := range r.Runs.ByWorkload() {
		w := runs[0].Workload
		page.Sections = append(page.Sections, chart.Section{Title: w.Title(),
			Text: append(runs.Remarks(), runs.ConditionLines()...), Tables: []chart.Table{runs.Details()},
			Charts: nonEmpty(runs.timeline("Throughput", throughput), runs.percentilePlot(), runs.timeline("Produce latency", p99),
				runs.percentiles("End-to-end latency", func(r Result) Flow { return r.Consume }), runs.timeline("Broker CPU", brokerCPU))})
	}
	page.Sections = append(page.Sections, chart.Section{Title: "Environment", Text: append([]string{"Generator: " + r.Machine()}, r.Notes...)})
	return page
}

func nonEmpty(charts ...chart.Chart) []chart.Chart {
	return slices.DeleteFunc(charts, chart.Chart.Empty)
}

// point is the median and range of a metric, or nothing if it was not measured.
func (runs Runs) point(x float64, m metric) []chart.Point {
	values := runs.values(m)
	if len(values) == 0 {
		return nil
	}
	return []chart.Point{{X: x, Y: median(values), Low: values[0], High: values[len(values)-1]}}
}

// throughputPlot compares the systems on the closed-loop workloads.
func (runs Runs) throughputPlot() chart.Chart {
	return runs.Filter(func(r Result) bool { return r.Workload.Rate == 0 }).bars("Throughput", throughput, false)
}

func (runs Runs) bars(title string, m metric, log bool) chart.Chart {
	c := chart.Chart{Title: title + " (median and range)", YLabel: m.name, Bars: true, LogY: log}
	for _, system := range runs.ByLabel() {
		c.Series = append(c.Series, chart.Series{Name: system[0].Label})
	}
	for _, workload := range runs.ByWorkload() {
		if len(workload.values(m)) == 0 {
			continue
		}
		for i, series := range c.Series {
			c.Series[i].Points = append(series.Points, workload.Labelled(series.Name).point(float64(len(c.Categories)), m)...)
		}
		c.Categories = append(c.Categories, workload[0].Workload.Title())
	}
	return c
}

// loadPlot shows p99 against the offered rate, for workloads that ran at several rates.
func (runs Runs) loadPlot() chart.Chart {
	c := chart.Chart{Title: "Produce latency against offered load", XLabel: "offered records/s", YLabel: p99.name, LogY: true}
	name := func(r Result) string { return r.Label + ", " + r.Workload.Name }
	for _, line := range runs.Filter(func(r Result) bool { return r.Workload.Rate > 0 }).groupBy(name) {
		series := chart.Series{Name: name(line[0])}
		for _, step := range line.ByWorkload() {
			series.Points = append(series.Points, step.point(step[0].Workload.Rate, p99)...)
		}
		slices.SortFunc(series.Points, func(a, b chart.Point) int { return cmp.Compare(a.X, b.X) })
		if len(series.Points) > 1 {
			c.Series = append(c.Series, series)
		}
	}
	return c
}

func (runs Runs) timeline(title string, m metric) chart.Chart {
	c := chart.Chart{Title: title + " over time", XLabel: "seconds (rounds concatenated)", YLabel: m.name, LogY: m.better == lower}
	for _, system := range runs.ByLabel() {
		series, elapsed := chart.Series{Name: system[0].Label}, 0.0
		for _, r := range system {
			for _, sample := range r.Series {
				elapsed += sample.Seconds
				series.Points = append(series.Points, chart.Point{X: elapsed, Y: m.value(Result{Workload: r.Workload, Sample: sample})})
			}
		}
		c.Series = append(c.Series, series)
	}
	return c
}

// percentilePlot shows the produce latency of one workload, from each system's merged histograms.
func (runs Runs) percentilePlot() chart.Chart {
	return runs.percentiles("Produce latency", func(r Result) Flow { return r.Produce })
}

func (runs Runs) percentiles(title string, flow func(Result) Flow) chart.Chart {
	quantiles := []float64{50, 75, 90, 95, 99, 99.5, 99.9, 99.95, 99.99, 100}
	c := chart.Chart{Title: title + " percentiles", XLabel: "percentile", YLabel: "ms", LogY: true}
	for _, quantile := range quantiles {
		c.Categories = append(c.Categories, fmt.Sprint(quantile))
	}
	for _, system := range runs.ByLabel() {
		series, merged := chart.Series{Name: system[0].Label}, perf.NewHistogram()
		for _, r := range system.succeeded() {
			if histogram, err := hdrhistogram.Decode([]byte(flow(r).Histogram)); err == nil {
				merged.Merge(histogram)
			}
		}
		for i, quantile := range quantiles {
			series.Points = append(series.Points, chart.Point{X: float64(i), Y: float64(merged.ValueAtQuantile(quantile)) / 1000})
		}
		c.Series = append(c.Series, series)
	}
	return c
}
