package main

import (
	"strings"
	"testing"
)

func TestReadmeRepeatsThePublishedMedians(t *testing.T) {
	p, readme := &page{figures: committedFigures(t)}, committedText(t, "README.md")
	wanted := []string{"p99 of " + p.Median("million-100", "ringlog", "p99") + " ms"}
	for _, line := range []struct{ row, metric string }{
		{"million-java", "k records/s"}, {"latency-rf1@5000", "p50"}, {"latency-rf1@5000", "p99"}, {"latency-rf3@5000", "p50"}, {"latency-rf3@5000", "p99"},
		{"leader-killed", "seconds"}, {"leader-frozen", "seconds"},
	} {
		cells := "|"
		for _, system := range []string{"ringlog", "kafka", "kafka-fsync", "ringlog-written"} {
			cells += " " + p.Median(line.row, system, line.metric) + " |"
		}
		wanted = append(wanted, cells)
	}
	for _, text := range wanted {
		if !strings.Contains(readme, text) {
			t.Errorf("README.md lacks %q; also check the sentences around it", text)
		}
	}
}
