package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/internal/base/warmup"
	"ringlog/internal/bench/lab"
)

func TestPageStatesLossesAndGaps(t *testing.T) {
	root, report := t.TempDir(), lab.NewReport()
	w, _ := lab.Load("bulk")
	for i, rate := range []float64{99, 198, 100, 200, 101, 202} {
		report.Runs = append(report.Runs, lab.Result{Label: []string{"ringlog", "kafka"}[i%2], Workload: w, Congestion: "reno", Blocks: lab.NewBlocks,
			Sample: lab.Sample{Produce: lab.Flow{MBPerSecond: rate}}})
	}
	all := outcomes{{Row: "bulk", Complete: true, Report: report}, {Row: "recovery", Figures: []figure{{"seconds", []float64{3, 1, 2}}}}}
	if err := (&options{profile: short}).writePage(root, "abc1234", all); err != nil {
		t.Fatal(err)
	}
	page, _ := os.ReadFile(filepath.Join(root, "BENCHMARKS.md"))
	for _, want := range []string{"abc1234", "| bulk | kafka | 200 [198..202] |", "ringlog against kafka: MB/s x 0.5 (100 against 200)",
		"| seconds | 2 [1..3] |", "recovery did not complete", "Not measured:\n\n- tiering\n", "(docs/plots/peers-throughput.svg)"} {
		if strings.Count(string(page), want) != 1 {
			t.Errorf("%q is not stated once:\n%s", want, page)
		}
	}
	unusual, _ := all.summary().divide(5)
	wantAll(t, unusual, "| bulk | kafka | 3 x 30s | 200 [198..202] |")
	details, _ := os.ReadFile(filepath.Join(root, detailsPage))
	wantAll(t, string(details), "abc1234", "| bulk | kafka | 3 x 30s | reno | new |\n", "- bulk: records 1000 B", "## Control plane")
	if strings.Contains(string(page), "Workloads:") || strings.Contains(string(page), "## Control plane") {
		t.Errorf("the main page has details:\n%s", page)
	}
	if plot, err := os.ReadFile(filepath.Join(root, "docs/plots/peers-throughput.svg")); !strings.Contains(string(plot), ">kafka<") {
		t.Errorf("the plot lacks a system: %v", err)
	}
}

func TestParseBenchmarks(t *testing.T) {
	got := fmt.Sprint(parseBenchmarks(`BenchmarkA
BenchmarkA/kill-leader
    a_test.go:9: outage-s: [0.1 2e+06]
    a_test.go:9: started: [node 1]
BenchmarkA/kill-leader-2   	 3	 0.1 median-s
BenchmarkB
BenchmarkB-2   	 100	 5 commits/s
BenchmarkB-2   	 100	 7 commits/s
`))
	if want := "map[A/kill-leader median-s:[0.1] A/kill-leader outage-s:[0.1 2e+06] B commits/s:[5 7]]"; got != want {
		t.Errorf("got %s", got)
	}
}

func TestFlat(t *testing.T) {
	if warmup.Flat([]float64{5, 5, 5}) || warmup.Flat([]float64{1, 2, 3, 2}) || !warmup.Flat([]float64{1, 3, 2.8, 3.1}) {
		t.Error("warm-up ends at the wrong point")
	}
}

func TestParseProducerPerformance(t *testing.T) {
	const text = `10 records sent, 2.0 records/sec (0.01 MB/sec), 1.0 ms avg latency, 9.0 ms max latency.
1000 records sent, 500.0 records/sec (0.48 MB/sec), 3.50 ms avg latency, 80.00 ms max latency, 2 ms 50th, 9 ms 95th, 30 ms 99th, 70 ms 99.9th.`
	s, err := parseProducerPerformance(text, 1000, 1000)
	if err != nil || s.Seconds != 2 || s.Produce.MBPerSecond != 0.5 || s.Produce.Latency.P99 != 30_000 {
		t.Errorf("%+v, %v", s, err)
	}
	if _, err := parseProducerPerformance(text, 1001, 1000); err == nil {
		t.Error("a run with a failed record counts")
	}
}

func TestPublishingASectionKeepsTheRest(t *testing.T) {
	root, o := t.TempDir(), &options{profile: short}
	screenshot := filepath.Join(root, plotDirectory, "console.png")
	err := errors.Join(os.MkdirAll(filepath.Dir(screenshot), 0o755), os.WriteFile(screenshot, nil, 0o644),
		o.writePage(root, "old1234", outcomes{{Row: "transactions", Complete: true, Table: "old commits", Method: "old commits"}, {Row: "niclab", Complete: true, Table: "old links", Method: "old links"}}),
		o.updatePage(root, "new1234", outcomes{{Row: "transactions", Complete: true, Table: "new commits", Method: "new commits"}}))
	if _, missing := os.Stat(screenshot); err != nil || missing != nil {
		t.Fatal(err, missing)
	}
	for _, name := range []string{resultsPage, detailsPage} {
		page, _ := os.ReadFile(filepath.Join(root, name))
		for text, want := range map[string]int{"old1234": 1, "new1234": 1, "old commits": 0, "new commits": 1, "old links": 1} {
			if strings.Count(string(page), text) != want {
				t.Errorf("%q is not stated %d times:\n%s", text, want, page)
			}
		}
	}
}

func TestMeasuresWithTheSameColumnsShareATable(t *testing.T) {
	results, details := summary{measures: []measureLine{{"idle, p50", "1", 3}, {"busy, p50", "2", 2}, {"idle, p99", "3", 3}, {"busy, p99", "4", 2},
		{"scan, MB/s", "5", 3}, {"ratio", "6", 1}, {"System calls per produce, RF 3", "7", 3}}}.divide(3)
	const single = "\n| measure | result |\n|---|---|\n"
	want := "\n| measure | p50 | p99 |\n|---|---|---|\n| idle | 1 | 3 |\n| busy (n=2) | 2 | 4 |\n" + single + "| scan, MB/s | 5 |\n| ratio (n=1) | 6 |\n"
	if results != want || details != single+"| System calls per produce, RF 3 | 7 |\n" {
		t.Errorf("results:%s\ndetails:%s", results, details)
	}
}

// The next run would undo an edit of these texts that is made only in the page.
func TestCommittedPagesHaveTheSectionTexts(t *testing.T) {
	for _, s := range sections {
		texts, _ := (&options{profile: short}).sectionText(s, nil)
		for name, text := range texts {
			page, err := os.ReadFile(filepath.Join("../..", name))
			if err != nil || !strings.Contains(string(page), s.heading()) || strings.Contains(text, s.text) && !strings.Contains(string(page), s.text) {
				t.Errorf("%s lacks the heading or text of section %s in sections.go (%v)", name, s.name, err)
			}
		}
	}
}
