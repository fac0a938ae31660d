package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/perf/lab"
)

func TestPublishingReplacesOnlyTheHeadlineOfTheReadme(t *testing.T) {
	const before, after = "# Title\n<!-- headline: generated -->\n", "<!-- end of headline -->\nThe rest costs $1.\n"
	root := t.TempDir()
	path := filepath.Join(root, readmePath)
	if err := os.WriteFile(path, []byte(before+"stale\n"+after), 0o644); err != nil {
		t.Fatal(err)
	}
	measured := outcome{Row: "core-64k", Complete: true}
	for system, rate := range map[string]float64{"ringlog-pinned": 5.43e6, "kafka-pinned": 1.17e6} {
		for range runsMin {
			flow := lab.Flow{Totals: lab.Totals{Records: 1}, RecordsPerSecond: rate}
			measured.Report.Runs = append(measured.Report.Runs, lab.Result{Label: system, Sample: lab.Sample{Produce: flow}})
		}
	}
	if err := publish(root, "", outcomes{measured}); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(path)
	for part, want := range map[string]int{before: 1, after: 1, "stale": 0, "**5.4 million": 1, "Kafka takes 1.2 million": 1} {
		if got := strings.Count(string(text), part); got != want {
			t.Errorf("%q is stated %d times, want %d:\n%s", part, got, want, text)
		}
	}
}

func TestReadmeHasTheCurrentHeadline(t *testing.T) {
	readme := committedText(t, readmePath)
	if !headlineBlock.MatchString(readme) || string(committedFigures(t).withHeadline([]byte(readme))) != readme {
		t.Error("the headline of README.md is missing or stale: run go run ./tools/peers -render")
	}
}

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
