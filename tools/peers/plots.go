package main

import "ringlog/internal/base/chart"

func (p *page) plots() map[string][]byte {
	files := map[string][]byte{}
	for row, cluster := range map[string]string{"latency-rf1": "one broker", "latency-rf3": "three replicas"} {
		files["docs/plots/"+row+".svg"] = p.latencyPlot(row, cluster, "p50").SVG()
		files["docs/plots/"+row+"-p99.svg"] = p.latencyPlot(row, cluster, "p99").SVG()
	}
	return files
}

// latencyPlot omits the rates that a system missed in most runs, where latency only grows with the length of a run.
func (p *page) latencyPlot(row, cluster, metric string) chart.Chart {
	plot := chart.Chart{Title: "Produce " + metric + " on an emulated 1 ms volume, " + cluster,
		XLabel: "MB/s; rates that most runs missed are omitted", YLabel: metric + " in ms, median of the runs (log scale)", LogY: true}
	for _, line := range []struct {
		system, name string
		dashed       bool
	}{{"ringlog", "Ringlog, fsync", false}, {"kafka-fsync", "Kafka, fsync", false},
		{"ringlog-written", "Ringlog, no fsync", true}, {"kafka", "Kafka, no fsync", true}, {"device", "Idle device", false}} {
		series := chart.Series{Name: line.name, Dashed: line.dashed}
		for _, offered := range p.cases(row) {
			s := p.sample(row+"@"+offered, line.system, metric)
			if line.system == "device" {
				s = p.sample("volume-ping", line.system, metric)
			}
			if len(s.values) >= runsMin && 2*s.missed < len(s.values) {
				series.Points = append(series.Points, chart.Point{X: offeredMB(offered), Y: s.median()})
			}
		}
		plot.Series = append(plot.Series, series)
	}
	return plot
}
