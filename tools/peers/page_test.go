package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ringlog/internal/bench/lab"
)

const repository = "../.."

func TestCommittedPageIsRenderedFromCompleteFigures(t *testing.T) {
	f, err := readFigures(filepath.Join(repository, figuresPath))
	if err != nil {
		t.Fatal(err)
	}
	files, err := f.render()
	if err != nil || len(files[pagePath]) > 15_000 {
		t.Fatalf("the page has %d bytes: %v", len(files[pagePath]), err)
	}
	for name, want := range files {
		if got, _ := os.ReadFile(filepath.Join(repository, name)); !bytes.Equal(got, want) {
			t.Errorf("%s is stale: run go run ./tools/peers -render", name)
		}
	}
	for _, d := range definitions() {
		for system := range strings.FieldsSeq(d.systems) {
			if runs := (&page{figures: f}).runs(d.name, system); len(runs) < runsMin {
				t.Errorf("%s has %d runs of %s", d.name, len(runs), system)
			}
		}
	}
}

func TestRatioIsClaimedOnlyBeyondTheNoise(t *testing.T) {
	for _, test := range []struct {
		values, base []float64
		metric, want string
	}{
		{[]float64{198, 200, 202}, []float64{99, 100, 101}, "MB/s", "2.00"},
		{[]float64{198, 200, 202}, []float64{99, 100, 101}, "p99", "**2.00**"},
		{[]float64{99, 100, 101}, []float64{198, 200, 202}, "MB/s", "**0.50**"},
		{[]float64{1.9, 2, 2.1}, []float64{10, 20, 900}, "p99", "0.10"},
		{[]float64{100, 200, 202}, []float64{99, 100, 101}, "MB/s", "none"},
		{[]float64{125, 140, 160}, []float64{80, 100, 120}, "MB/s", "none"},
		{[]float64{105, 120, 230}, []float64{99, 100, 100}, "MB/s", "none"},
		{[]float64{101, 101, 101}, []float64{100, 100, 100}, "MB/s", "none"},
		{[]float64{200, 200}, []float64{100, 100}, "MB/s", notMeasured},
		{[]float64{1, 2, 3}, nil, "MB/s", notMeasured},
	} {
		if got := ratio(sample{values: test.values}, sample{values: test.base}, test.metric, new(tally)); got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestSystemThatMissedItsRateDoesNotWin(t *testing.T) {
	missed, sustained := sample{[]float64{1, 1, 1}, 1}, sample{[]float64{2, 2, 2}, 0}
	if got := ratio(missed, sustained, "p99", new(tally)) + " " + ratio(sustained, missed, "p99", new(tally)); got != "none none" {
		t.Error(got)
	}
}

// outcomeWith has three runs of Ringlog around rate, and three of Kafka at twice that.
func outcomeWith(row string, rate float64) outcome {
	o := outcome{Row: row, Complete: true}
	w, _ := lab.Load("bulk")
	for _, r := range []float64{rate + 1, rate - 1, rate} {
		for label, factor := range map[string]float64{"ringlog": 1, "kafka": 2} {
			o.Report.Runs = append(o.Report.Runs, lab.Result{Label: label, Workload: w, Sample: lab.Sample{Produce: lab.Flow{MBPerSecond: factor * r}}})
		}
	}
	return o
}

func TestPublishingReplacesOnlyWholeRows(t *testing.T) {
	root := t.TempDir()
	if publish(root, "", nil) == nil {
		t.Error("a page without figures was written")
	}
	failed, lacksPeer := outcomeWith("java-12", 777), outcomeWith("stock-12", 777)
	failed.Complete, lacksPeer.Omitted = false, []string{"no java"}
	if err := publish(root, "old1234", outcomes{outcomeWith("java-1", 777), outcomeWith("java-12", 20), outcomeWith("stock-12", 30)}); err != nil {
		t.Fatal(err)
	}
	if err := publish(root, "new1234", outcomes{outcomeWith("java-1", 10), failed, lacksPeer}); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(filepath.Join(root, pagePath))
	for part, want := range map[string]int{"777": 0, "| 10 (9-11) |": 1, "| 20 (19-21) |": 1, "| 30 (29-31) |": 1, "**0.50**": 3,
		"Kafka does not | 0 | 0 | 3 |": 1, "old1234": 1, "new1234": 1, "Only java-1.": 1} {
		if got := strings.Count(string(text), part); got != want {
			t.Errorf("%q is stated %d times, want %d", part, got, want)
		}
	}
}

func TestMissedRateIsMarkedAndNotPlotted(t *testing.T) {
	at := func(rate string, missed bool) runFigures {
		return runFigures{System: "ringlog", Case: rate, Missed: missed, Values: map[string]float64{"p50": 7}}
	}
	p := page{figures: figures{"latency-rf1": {Runs: slices.Repeat([]runFigures{at("9000", true), at("2000", false)}, runsMin)}}}
	cell, points := p.Cell("latency-rf1@9000", "ringlog", "p50"), p.latencyPlot("latency-rf1", "").Series[0].Points
	if cell != "7†" || len(points) != 1 || points[0].X != 2 {
		t.Errorf("cell %s, points %v", cell, points)
	}
}

func TestPageNamesTheMostDisturbedRow(t *testing.T) {
	row := func(stolen ...float64) (r rowFigures) {
		for _, cores := range stolen {
			r.Runs = append(r.Runs, runFigures{System: "ringlog", Values: map[string]float64{"stolen cores": cores}})
		}
		return r
	}
	p := &page{figures: figures{"million-100": row(0, 0, 0.9), "ping": row(0.1, 0.3, 0.4), "tailing": row(0.2, 0.2, 0.2)}}
	if got := p.MostStolen(); got != "0.30 cores (`ping`)" {
		t.Error(got)
	}
}
