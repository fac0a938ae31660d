package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"ringlog/internal/bench/chart"
	"ringlog/internal/bench/lab"
	"ringlog/internal/bench/sizing"
)

// result is one configuration, measured and predicted.
type result struct {
	Gbps      float64    `json:"gbps"`
	IperfBits float64    `json:"iperf_bits_per_s"`
	Measured  float64    `json:"measured_records_per_s"`
	Predicted float64    `json:"predicted_records_per_s"`
	Binding   string     `json:"binding_resource"`
	Run       lab.Result `json:"run"`
}

type results []result

func (r *result) predict(calibrated []sizing.Assignment) error {
	plans, err := sizing.Evaluate(slices.Concat(calibrated, sizing.Assign("link", map[string]float64{
		"nic": r.IperfBits, "nic_efficiency": 1, "groups": float64(r.Run.Workload.Groups)}))...)
	if err == nil {
		r.Predicted, r.Binding = plans[0].Saturation()
	}
	return err
}

func (r result) megabytes(records float64) float64 {
	return records * float64(r.Run.Workload.RecordBytes) / 1e6
}

func (r result) name() string {
	w := r.Run.Workload
	return fmt.Sprintf("%g Gbps, RF %d, groups %d, %s", r.Gbps, w.Replicas, w.Groups, w.Compression)
}

func (r result) row() []string {
	var links []string
	for _, broker := range r.Run.Brokers {
		link, percent := broker.Network["eth0"], 100*8/r.Run.Seconds/r.IperfBits
		links = append(links, fmt.Sprintf("%.0f/%.0f", float64(link.RxBytes)*percent, float64(link.TxBytes)*percent))
	}
	latency := "-"
	if l := r.Run.Produce.Latency; l != nil {
		latency = fmt.Sprintf("%.0f/%.0f", float64(l.P50)/1e3, float64(l.P99)/1e3)
	}
	return []string{r.name(), chart.Number(r.IperfBits / 1e9), chart.Number(r.megabytes(r.Measured)), chart.Number(r.megabytes(r.Predicted)),
		fmt.Sprintf("%+.0f %%", 100*(r.Predicted/r.Measured-1)), r.Binding, strings.Join(links, " "),
		fmt.Sprintf("%.0f", 100*busyCores(r.Run)/float64(runtime.NumCPU())), latency}
}

func (all results) table() chart.Table {
	table := chart.Table{Header: []string{"Configuration", "iperf3 Gbps", "Measured MB/s", "Predicted MB/s", "Error",
		"Predicted limit", "Links in/out, % of iperf3", "CPU %", "Ack p50/p99 ms"}}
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
	page := chart.Page{Title: "NIC lab", Sections: []chart.Section{{Tables: []chart.Table{all.table()}, Charts: []chart.Chart{all.plot()}}}}
	return errors.Join(lab.Save(filepath.Join(*out, "report.html"), page.WriteHTML),
		lab.Save(filepath.Join(*out, "results.json"), func(w io.Writer) error { return json.NewEncoder(w).Encode(all) }))
}
