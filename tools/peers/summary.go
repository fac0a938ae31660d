package main

// The page opens with one table that has a line for each workload. It repeats the main comparison of each section, in the
// metrics that the section's own table shows, so it leaves out no loss that this comparison has there.

import (
	"fmt"
	"slices"
	"strings"
)

// summaryColumns has the metrics of each column. The last column takes all others, by name.
var summaryColumns = [][]string{{"MB/s", "k records/s"}, {"p50", "end-to-end p50"}, {"p99", "end-to-end p99"}, {"CPU s/GB", deliveryCostMetric}, nil}

// rivalNames has the bases of each section's main comparison, separated by spaces.
var rivalNames = map[string]string{
	"kafka": "Kafka", "kafka-pinned": "Kafka", "kafka-tls": "Kafka", "jetstream": "JetStream", "redis-fsync": "Redis",
	"ringlog-1shard": "one shard", "ringlog-portable": "portable I/O", "tidwall-wal raft-wal pebble": "the best of three libraries",
	"kafka kafka-fsync": "Kafka", "kafka jetstream": "the better of Kafka and JetStream",
}

// Summary is the opening table.
func (p *page) Summary() string {
	lines := []string{"| Workload | Throughput | p50 | p99 | CPU | Other |", "|-|-|-|-|-|-|"}
	for _, s := range sections {
		workloads := p.workloads(s)
		if len(workloads) == 0 || s.columns[len(s.columns)-1].bases == nil {
			continue
		}
		main := s.columns[len(s.columns)-1]
		rival, named := rivalNames[strings.Join(main.bases, " ")]
		if !named {
			p.err = fmt.Errorf("the summary has no name for %s", main.bases)
		}
		anchor := strings.ReplaceAll(strings.ToLower(s.heading), " ", "-")
		lines = append(lines, fmt.Sprintf("|*[%s](#%s), against %s*||||||", s.heading, anchor, rival))
		for _, w := range workloads {
			lines = append(lines, "|"+w.title+"|"+strings.Join(p.summaryCells(w, main), "|")+"|")
		}
	}
	return strings.Join(lines, "\n")
}

func (p *page) summaryCells(w workload, main column) []string {
	cells := make([]string, len(summaryColumns))
	var others []string
	for _, metric := range w.metrics {
		ratio := p.compare(w.row, main, metric).String()
		i := slices.IndexFunc(summaryColumns, func(metrics []string) bool { return slices.Contains(metrics, metric) })
		if i >= 0 && cells[i] == "" {
			cells[i] = ratio
		} else {
			others = append(others, metric+": "+ratio)
		}
	}
	cells[len(cells)-1] = strings.Join(others, "; ")
	return cells
}
