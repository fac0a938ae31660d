package lab

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"ringlog/internal/base/chart"
)

// Runs is a list of results.
type Runs []Result

// groupBy keeps the order of first appearance.
func (runs Runs) groupBy(key func(Result) string) (groups []Runs) {
	indexes := map[string]int{}
	for _, r := range runs {
		index, seen := indexes[key(r)]
		if !seen {
			index, groups = len(groups), append(groups, nil)
			indexes[key(r)] = index
		}
		groups[index] = append(groups[index], r)
	}
	return groups
}

// Filter returns the runs that keep accepts.
func (runs Runs) Filter(keep func(Result) bool) Runs {
	return slices.DeleteFunc(slices.Clone(runs), func(r Result) bool { return !keep(r) })
}

// Labelled returns the runs of one system.
func (runs Runs) Labelled(label string) Runs {
	return runs.Filter(func(r Result) bool { return r.Label == label })
}

func (runs Runs) succeeded() Runs { return runs.Filter(func(r Result) bool { return r.Error == "" }) }

// ByWorkload groups runs by workload name and offered rate.
func (runs Runs) ByWorkload() []Runs {
	return runs.groupBy(func(r Result) string { return r.Workload.Title() })
}

// ByLabel groups runs by system.
func (runs Runs) ByLabel() []Runs { return runs.groupBy(func(r Result) string { return r.Label }) }

// Title is the workload's name with its offered rate.
func (w Workload) Title() string {
	if w.Rate == 0 {
		return w.Name
	}
	return fmt.Sprintf("%s at %s/s", w.Name, chart.Number(w.Rate))
}

// Caption states the parameters that a reader of the figures needs.
func (w Workload) Caption() string { return w.caption(ClusterState{}) }

func (w Workload) caption(seen ClusterState) string {
	size := fmt.Sprint(w.RecordBytes)
	if w.RecordBytesMax > w.RecordBytes {
		size += fmt.Sprint(" to ", w.RecordBytesMax)
	}
	retention := "off"
	if w.PartitionRetention() > 0 {
		retention = fmt.Sprint(w.RetentionBytes>>20, " MiB")
	}
	topic := w.traits() + strings.Join(append([]string{"retention " + retention}, w.TopicConfig...), ", ")
	return fmt.Sprintf("records %s B, batches up to %d B, partitions %d, %s, producers %d x %d in flight, groups %d, acks %s, %s, %v after %v warm-up",
		size, w.BatchBytes, w.Partitions, w.replicaTerms(seen), w.Producers, w.Depth, w.Groups, ackNames[w.Acks.Code+1], topic, w.Duration, w.WarmUp)
}

// values returns the sorted values of a metric over the successful runs.
func (runs Runs) values(m metric) (values []float64) {
	for _, r := range runs.succeeded() {
		if v := m.value(r); !math.IsNaN(v) && !math.IsInf(v, 0) {
			values = append(values, v)
		}
	}
	slices.Sort(values)
	return values
}

func median(sorted []float64) float64 { return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2 }

// Median returns the median of values, or 0 if there are none.
func Median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	return median(slices.Sorted(slices.Values(values)))
}

// Spread formats values as "median [min..max]".
func Spread(values []float64) string { return spread(slices.Sorted(slices.Values(values))) }

// spread formats "median [min..max]".
func spread(sorted []float64) string {
	switch len(sorted) {
	case 0:
		return "-"
	case 1:
		return chart.Number(sorted[0])
	}
	return fmt.Sprintf("%s [%s..%s]", chart.Number(median(sorted)), chart.Number(sorted[0]), chart.Number(sorted[len(sorted)-1]))
}

// condition is a circumstance of a run that its figures depend on. Its value is empty if it is not known.
type condition struct {
	name  string
	value func(Result) string
}

var allConditions = []condition{
	{"TCP", func(r Result) string { return r.Congestion }},
	{"blocks", func(r Result) string { return string(r.Blocks) }},
}

// distinct lists the values of a condition over the successful runs.
func (runs Runs) distinct(c condition) string {
	var values []string
	for _, group := range runs.succeeded().groupBy(c.value) {
		if value := c.value(group[0]); value != "" {
			values = append(values, value)
		}
	}
	return cmp.Or(strings.Join(values, ", "), "-")
}

// Details tabulates every metric of one workload, with a column per system.
func (runs Runs) Details() chart.Table {
	table, systems := chart.Table{Header: []string{runs[0].Workload.Title()}}, runs.ByLabel()
	for _, system := range systems {
		table.Header = append(table.Header, system[0].Label+Qualifier(system.Conditions()))
	}
	for _, c := range allConditions {
		row := []string{c.name}
		for _, system := range systems {
			row = append(row, system.distinct(c))
		}
		if runs.distinct(c) != "-" {
			table.Rows = append(table.Rows, row)
		}
	}
	for _, m := range runs.available(allMetrics) {
		row := []string{m.name}
		for _, system := range systems {
			row = append(row, spread(system.values(m)))
		}
		table.Rows = append(table.Rows, row)
	}
	return table
}

// Overview tabulates the main metrics, with a row per workload and system.
func (runs Runs) Overview() chart.Table {
	table, metrics := chart.Table{Header: []string{"workload", "system", "runs"}}, runs.available(headlineMetrics)
	conditions := slices.DeleteFunc(slices.Clone(allConditions), func(c condition) bool { return runs.distinct(c) == "-" })
	for _, c := range conditions {
		table.Header = append(table.Header, c.name)
	}
	for _, m := range metrics {
		table.Header = append(table.Header, m.name)
	}
	for _, workload := range runs.ByWorkload() {
		for _, system := range workload.ByLabel() {
			row := []string{system[0].Workload.Title(), system[0].Label + Qualifier(system.Conditions()), fmt.Sprintf("%d x %v", len(system.succeeded()), system[0].Workload.Duration)}
			for _, c := range conditions {
				row = append(row, system.distinct(c))
			}
			for _, m := range metrics {
				row = append(row, spread(system.values(m)))
			}
			table.Rows = append(table.Rows, row)
		}
	}
	return table
}

func (runs Runs) available(metrics []metric) []metric {
	return slices.DeleteFunc(slices.Clone(metrics), func(m metric) bool { return len(runs.values(m)) == 0 })
}

// Warnings returns the distinct notes and failures of the runs.
func (runs Runs) Warnings() (lines []string) {
	for _, r := range runs {
		notes := r.Notes
		if r.Error != "" {
			notes = []string{"excluded: " + r.Error}
		}
		for _, note := range notes {
			if line := fmt.Sprintf("%s, %s: %s", r.Workload.Title(), r.Label, note); !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// legend explains the labels that are too short to explain themselves.
const legend = "Unless labelled otherwise, MB/s counts uncompressed values, and percentiles are produce latency."

// Remarks returns the text that goes with the Details of one workload's runs.
func (runs Runs) Remarks() []string {
	return slices.Concat([]string{runs.Caption(), legend}, runs.longestStalls(), runs.keptTopics(), runs.OtherWarnings())
}
