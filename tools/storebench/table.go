package main

import (
	"fmt"
	"slices"
	"strings"
)

const legend = "Cells: median records/s (minimum–maximum), median p99 latency. Ratios are of the medians."

// table has a row for each workload. Every system needs a result for each.
func table(systems []system, workloads []workload, results []result) string {
	header := []string{"Workload"}
	var ratioHeader []string
	for _, s := range systems {
		header = append(header, s.name)
		if s.kind == kindStore {
			ratioHeader = append(ratioHeader, s.name+" / best peer", s.name+" / better WAL")
		}
	}
	header = append(header, ratioHeader...)
	lines := []string{markdownRow(header), "|---|" + strings.Repeat("--:|", len(header)-1)}
	for _, w := range workloads {
		cells, medians := []string{w.name}, map[kind][]float64{}
		for _, s := range systems {
			var rates, p99s []float64
			for _, r := range results {
				if r.System == s.name && r.Workload == w.name {
					rates, p99s = append(rates, r.RecordsPerSecond), append(p99s, r.P99.Seconds()*1000)
				}
			}
			cells = append(cells, fmt.Sprintf("%.0f (%.0f–%.0f), %.3g ms", median(rates), slices.Min(rates), slices.Max(rates), median(p99s)))
			medians[s.kind] = append(medians[s.kind], median(rates))
		}
		for _, rate := range medians[kindStore] {
			cells = append(cells, ratioToBest(rate, slices.Concat(medians[kindWAL], medians[kindKeyValue])), ratioToBest(rate, medians[kindWAL]))
		}
		lines = append(lines, markdownRow(cells))
	}
	return strings.Join(lines, "\n") + "\n\n" + legend + "\n"
}

func markdownRow(cells []string) string { return "| " + strings.Join(cells, " | ") + " |" }

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

func ratioToBest(rate float64, peers []float64) string {
	if len(peers) == 0 || slices.Max(peers) == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f", rate/slices.Max(peers))
}
