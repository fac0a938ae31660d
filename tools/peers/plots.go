package main

import (
	"cmp"
	"slices"
	"strconv"

	"ringlog/internal/bench/chart"
)

func (p *page) plots() map[string][]byte {
	return map[string][]byte{
		"docs/plots/latency-rf1.svg": p.latencyPlot("latency-rf1", "one broker").SVG(),
		"docs/plots/latency-rf3.svg": p.latencyPlot("latency-rf3", "three replicas").SVG(),
	}
}

// latencyPlot omits the rates that a system missed in most runs, where latency only grows with the length of a run.
func (p *page) latencyPlot(row, cluster string) chart.Chart {
	const metric = "p50" // the p99 of short runs is too noisy to draw without its range
	plot := chart.Chart{Title: "Produce latency on an emulated 1 ms volume, " + cluster,
		XLabel: "Thousand records of 1,000 bytes a second; rates that were not sustained are omitted", YLabel: metric + " in ms, median of the runs (log scale)", LogY: true}
	var cases []string
	for _, r := range p.figures[row].Runs {
		cases = appendNew(cases, r.Case)
	}
	for _, line := range []struct {
		system, name string
		dashed       bool
	}{{"ringlog", "Ringlog, fsync", false}, {"kafka-fsync", "Kafka, fsync", false},
		{"ringlog-written", "Ringlog, no fsync", true}, {"kafka", "Kafka, no fsync", true}, {"device", "Idle device", false}} {
		series := chart.Series{Name: line.name, Dashed: line.dashed}
		for _, offered := range cases {
			s := p.sample(row+"@"+offered, line.system, metric)
			if line.system == "device" {
				s = p.sample("volume-ping", line.system, metric)
			}
			if rate, _ := strconv.ParseFloat(offered, 64); len(s.values) >= runsMin && 2*s.missed < len(s.values) {
				series.Points = append(series.Points, chart.Point{X: rate / 1000, Y: s.median()})
			}
		}
		slices.SortFunc(series.Points, func(a, b chart.Point) int { return cmp.Compare(a.X, b.X) })
		plot.Series = append(plot.Series, series)
	}
	return plot
}
