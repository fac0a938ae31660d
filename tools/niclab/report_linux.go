package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"ringlog/internal/bench/chart"
	"ringlog/internal/bench/lab"
)

const generatorNote = "The load generator shares the cores with the brokers and keeps at most 24 MiB in flight. " +
	"If neither a link, the cores nor the disk was busy, the lab cannot tell the limit: see the TCP table."

func (r result) megabytes(records float64) float64 {
	return records * float64(r.workload().RecordBytes) / 1e6
}

func (r result) name() string {
	w := r.workload()
	return fmt.Sprintf("%g Gbps, RF %d, groups %d, %s, %s", r.Gbps, w.Replicas, w.Groups, w.Compression, r.Congestion)
}

func (r result) row() []string {
	measured := r.each(func(o round) float64 { return r.megabytes(sustained(o.Run)) })
	predicted := fmt.Sprintf("%s [%s..%s]", chart.Number(r.megabytes(r.Predicted)), chart.Number(r.megabytes(r.Low)), chart.Number(r.megabytes(r.High)))
	percent := func(share func(round) float64) string { return fmt.Sprintf("%.0f", 100*r.median(share)) }
	return []string{r.name(), lab.Spread(measured), predicted, fmt.Sprintf("%+.0f %%", 100*(r.Predicted/r.Measured-1)),
		r.Binding, r.Observed, percent(round.linkUse), percent(round.cpuUse), percent(round.generatorUse)}
}

func (all results) table() chart.Table {
	table := chart.Table{Header: []string{"Configuration", "Measured MB/s", "Predicted MB/s", "Error",
		"Predicted limit", "Observed limit", "Link %", "CPU %", "Generator's CPU %"}}
	for _, r := range all {
		table.Rows = append(table.Rows, r.row())
	}
	return table
}

func (all results) plot() chart.Chart {
	plot := chart.Chart{Title: "Sustained throughput by link speed", YLabel: "MB/s", Bars: true}
	measured, predicted := chart.Series{Name: "measured"}, chart.Series{Name: "predicted"}
	for i, r := range all {
		plot.Categories = append(plot.Categories, r.name())
		measured.Points = append(measured.Points, chart.Point{X: float64(i), Y: r.megabytes(r.Measured)})
		predicted.Points = append(predicted.Points, chart.Point{X: float64(i), Y: r.megabytes(r.Predicted)})
	}
	plot.Series = []chart.Series{measured, predicted}
	return plot
}

func (all results) save() error {
	if len(all) == 0 {
		return nil
	}
	page := chart.Page{Title: "NIC lab", Sections: []chart.Section{{Text: []string{generatorNote}, Tables: []chart.Table{all.table(), all.tcpTable()}, Charts: []chart.Chart{all.plot()}}}}
	return errors.Join(lab.Save(filepath.Join(*out, "report.html"), page.WriteHTML),
		os.WriteFile(filepath.Join(*out, "report.md"), []byte(all.table().Markdown()), 0o644),
		lab.Save(filepath.Join(*out, "results.json"), func(w io.Writer) error { return json.NewEncoder(w).Encode(all) }))
}
