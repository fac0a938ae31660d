package niclab

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"ringlog/internal/base/chart"
	"ringlog/perf"
	"ringlog/perf/lab"
)

// Report is the JSON document of an experiment.
type Report struct {
	Kind        string           `json:"kind"`
	Environment perf.Environment `json:"environment"`
	Rows        results          `json:"rows"`
	Notes       []string         `json:"notes"`
	// Error is set if the experiment is incomplete.
	Error string `json:"error,omitempty"`
}

func (o Options) newReport() Report {
	w := o.schedules[0].rows[0].workload
	name := w.Name
	if o.Workload == "" {
		name = fmt.Sprint(w.RecordBytes, "-byte records")
	}
	notes := []string{fmt.Sprintf("Load: %s; producers %d, partitions %d, runs of %s.",
		name, w.Producers, w.TotalPartitions(), w.Duration),
		fmt.Sprintf("Brokers and clients share %d cores. Rates count each record once, however many groups read it.", runtime.NumCPU())}
	if v := o.Volume; v.Limited() {
		notes = append(notes, fmt.Sprintf("Each broker has an %s volume in memory, with %s MB/s and %s operations/s.",
			v.FileSystem, numberOr(float64(v.BytesPerSecond)/1e6, "unlimited"), numberOr(float64(v.OperationsPerSecond), "unlimited")))
	}
	return Report{Kind: "nic", Environment: perf.CurrentEnvironment(), Notes: append(notes, w.Caveats...)}
}

func numberOr(value float64, ifZero string) string {
	if value == 0 {
		return ifZero
	}
	return chart.Number(value)
}

// limitName uses the plan's words, so that observed and predicted limits can be compared.
func limitName(limit lab.Limit) string {
	return cmp.Or(map[lab.Limit]string{lab.LimitLink: "network", lab.LimitBrokerCPU: "CPU", lab.LimitDiskBytes: "disk throughput",
		lab.LimitInFlight: "too little in flight", lab.LimitUnknown: "cannot tell"}[limit], strings.ReplaceAll(string(limit), "-", " "))
}

// megabytes uses the measured mean size, because records may vary.
func (r result) megabytes(records float64) float64 {
	flow := r.Run.Primary(r.Run.Workload)
	return records * float64(flow.Bytes) / float64(max(1, flow.Records)) / 1e6
}

func (l load) name(control congestion) string {
	link, w := "unlimited link", l.workload
	if l.gbps > 0 {
		link = fmt.Sprintf("%g Gbps", l.gbps)
	}
	name := fmt.Sprintf("%s, RF %d, groups %d, %s, %s", link, w.Replicas, w.Groups, w.Compression, control)
	if w.Rate > 0 {
		name += ", " + chart.Number(w.Rate) + "/s"
	}
	return name
}

func (r result) name() string {
	w := r.workload()
	w.Rate = r.Offered
	return load{r.Gbps, w}.name(r.Congestion)
}

func (r result) row() []string {
	measured := r.each(func(o round) float64 { return r.megabytes(sustained(o.Run)) })
	percent := func(share func(round) float64) string { return fmt.Sprintf("%.0f", 100*r.median(share)) }
	predicted, deviation, link := "-", "-", "-"
	if r.Predicted > 0 {
		predicted = fmt.Sprintf("%s [%s..%s]", chart.Number(r.megabytes(r.Predicted)), chart.Number(r.megabytes(r.Low)), chart.Number(r.megabytes(r.High)))
	}
	if r.Predicted > 0 && r.Measured > 0 && r.Offered == 0 {
		deviation = fmt.Sprintf("%+.0f %%", 100*(r.Predicted/r.Measured-1))
	}
	if r.Gbps > 0 {
		link = percent(r.linkUse)
	}
	return []string{r.name(), lab.Spread(measured), predicted, deviation, cmp.Or(r.Binding, "-"), r.Observed, link, percent(round.cpuUse), percent(round.generatorUse)}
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
		if r.Predicted == 0 {
			continue
		}
		predicted.Points = append(predicted.Points, chart.Point{X: float64(i), Y: r.megabytes(r.Predicted)})
	}
	plot.Series = []chart.Series{measured, predicted}
	return plot
}

// Summary is the short table: each row's rate and limit, and the plan's highest rate.
func (r Report) Summary() chart.Table {
	table := chart.Table{Header: []string{"Configuration", "Records/s", "MB/s", "Limit", "Plan's MB/s"}}
	for _, row := range r.Rows {
		limit := row.Observed
		if row.Offered > 0 && slices.ContainsFunc(row.Rounds, func(o round) bool { return !o.Run.KeptUp() }) {
			limit = "not sustained: " + limit
		}
		table.Rows = append(table.Rows, []string{row.name() + lab.Qualifier(row.Conditions), chart.Number(row.Measured), chart.Number(row.megabytes(row.Measured)), limit, numberOr(row.megabytes(row.Predicted), "-")})
	}
	return table
}

// Remarks returns the text below the Summary: why a row's limit is unknown, and then the notes.
func (r Report) Remarks() (lines []string) {
	for _, row := range r.Rows {
		if v := row.typical().Limiting; v.Limit == lab.LimitUnknown {
			reason := cmp.Or(strings.Join(v.Evidence, "; "), "no resource use was observed")
			lines = append(lines, strings.TrimSpace(fmt.Sprintf("Cannot tell the limit of %s: %s. %s", row.name(), reason, v.Next)))
		}
	}
	return append(lines, r.Notes...)
}

// Details returns the comparison with the plan, and then the TCP statistics if there are any.
func (r Report) Details() []chart.Table {
	tables := []chart.Table{r.Rows.table()}
	if tcp := r.Rows.tcpTable(); len(tcp.Rows) > 0 {
		tables = append(tables, tcp)
	}
	return tables
}

// Page is the HTML report.
func (r Report) Page() chart.Page {
	notes := r.Remarks()
	if r.Error != "" {
		notes = append([]string{"The experiment is incomplete: " + r.Error}, notes...)
	}
	var evidence []string
	for _, row := range r.Rows {
		evidence = append(evidence, row.name()+": "+strings.Join(append([]string{row.Observed}, row.typical().Limiting.Evidence...), "; "))
	}
	return chart.Page{Title: "NIC lab", Sections: []chart.Section{
		{Text: notes, Tables: []chart.Table{r.Summary()}, Charts: []chart.Chart{r.Rows.plot()}},
		{Title: "Evidence", Text: evidence, Tables: r.Details()}}}
}

// WriteJSON writes the report.
func (r Report) WriteJSON(w io.Writer) error { return json.NewEncoder(w).Encode(r) }
