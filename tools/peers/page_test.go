package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ringlog/perf/lab"
)

const repository = "../.."

func committedFigures(t *testing.T) figures {
	t.Helper()
	f, err := readFigures(filepath.Join(repository, figuresPath))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func committedText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestCommittedPageIsRenderedFromCompleteFigures(t *testing.T) {
	f := committedFigures(t)
	files, err := f.render()
	if err != nil || len(files[pagePath]) > 34_000 {
		t.Fatalf("the page has %d bytes: %v", len(files[pagePath]), err)
	}
	for name, want := range files {
		if committedText(t, name) != string(want) {
			t.Errorf("%s is stale: run go run ./tools/peers -render", name)
		}
	}
	for _, d := range definitions() {
		if f[d.name].Version == "" {
			t.Errorf("%s has no version", d.name)
		}
		if d.method == embeddedStore {
			d.systems = storeSystems
		}
		for system := range strings.FieldsSeq(d.systems) {
			if runs := (&page{figures: f}).runs(d.name, system); len(runs) < d.method.runsNeeded() {
				t.Errorf("%s has %d runs of %s", d.name, len(runs), system)
			}
		}
	}
}

// omittedLosses compares the systems that the figures have, without the sections' definitions. A loss is shown
// if a line of its metric has the figures of both systems and a bold ratio.
func omittedLosses(f figures, text string) (omitted []string) {
	rivals := map[string]string{
		"ringlog":         "kafka kafka-fsync jetstream ringlog-portable",
		"ringlog-written": "kafka kafka-fsync jetstream",
		"store-uring":     "tidwall-wal raft-wal pebble",

		"ringlog-tls-durable": "kafka-tls",
		"ringlog-pinned":      "kafka-pinned",
		"ringlog-4shards":     "ringlog-1shard",
		"ringlog-8shards":     "ringlog-1shard",
		"ringlog-native":      "ringlog kafka kafka-fsync",
		"ringlog-redis":       "redis-fsync",
		"ringlog-lines":       "jetstream",
	}
	p, lines := &page{figures: f}, strings.Split(text, "\n")
	for name := range f {
		for _, c := range p.cases(name) {
			row := name + "@" + c
			for own, others := range rivals {
				for other := range strings.FieldsSeq(others) {
					lost := func(metric string) bool {
						return compare(p.sample(row, own, metric), p.sample(row, other, metric), metric).verdict == behind
					}
					shown := func(metric string) bool {
						return slices.ContainsFunc(lines, func(line string) bool {
							has := func(cell string) bool { return strings.Contains(line, "|"+cell+"|") }
							return has(metric) && has(p.Cell(row, own, metric)) && has(p.Cell(row, other, metric)) && strings.Contains(line, "**")
						})
					}
					for _, units := range [][]string{{"MB/s", "k records/s"}, {"p50"}, {"p99"}, {"end-to-end p50"}, {"end-to-end p99"}, {"CPU s/GB"}} {
						if slices.ContainsFunc(units, lost) && !slices.ContainsFunc(units, shown) {
							omitted = append(omitted, fmt.Sprintln(row, units[0], own, other))
						}
					}
				}
			}
		}
	}
	return omitted
}

func TestPageShowsEveryClearLoss(t *testing.T) {
	if omitted := omittedLosses(committedFigures(t), committedText(t, pagePath)); omitted != nil {
		t.Errorf("%s omits these losses:\n%s", pagePath, omitted)
	}
}

func TestLossInAnyMetricAndRowGetsALine(t *testing.T) {
	for _, metric := range []string{"MB/s", "p50", "p99", "CPU s/GB"} {
		f, losses := figures{}, 0
		for i, d := range definitions() {
			if d.shows == nil || d.method == longRun {
				continue
			}
			own, other := "ringlog", d.systems[strings.LastIndex(d.systems, " ")+1:]
			if strings.Contains(d.systems, "-tls") {
				own = "ringlog-tls-durable"
			} else if d.systems == pinnedDefaults {
				own = "ringlog-pinned"
			} else if d.systems == shardCounts {
				own, other = other, "ringlog-1shard"
			} else if strings.Contains(d.systems, "kafka") {
				other = "kafka"
			} else if d.method == embeddedStore {
				own, other = "store-uring", "pebble"
			} else if d.method == redisBenchmark {
				own = "ringlog-redis"
			} else if d.method == subscribers {
				own = "ringlog-lines"
			}
			low, high := map[string]float64{metric: float64(i + 1)}, map[string]float64{metric: float64(3 * (i + 1))}
			if higherIsBetter[metric] {
				low["k records/s"], high["k records/s"] = low[metric], high[metric]
				own, other = other, own
			}
			f[d.name] = rowFigures{Runs: slices.Repeat([]runFigures{{System: own, Values: high}, {System: other, Values: low}}, runsMin)}
			losses++
		}
		files, err := f.render()
		if omitted := omittedLosses(f, string(files[pagePath])); err != nil || omitted != nil {
			t.Errorf("omitted %s: %v", omitted, err)
		}
		if got := len(omittedLosses(f, "")); got != losses {
			t.Errorf("%s: the check finds %d of %d losses", metric, got, losses)
		}
	}
}

func TestSummaryHasALineWithTheRatiosOfEachWorkload(t *testing.T) {
	runs := []runFigures{
		{System: "ringlog", Values: map[string]float64{"MB/s": 30, "CPU s/GB": 5, "p99": 8, "seconds": 1}},
		{System: "kafka", Values: map[string]float64{"MB/s": 10, "CPU s/GB": 5, "p99": 2, "seconds": 4}},
	}
	row := rowFigures{Runs: slices.Repeat(runs, runsMin)}
	summary := (&page{figures: figures{"read": row, "leader-killed": row}}).Summary()
	for _, line := range []string{"|*[Reading](#reading), against Kafka*|", "|Recent data|3.00||**4.00**|too close to tell||\n", "|Crash (SIGKILL)|||**4.00**||seconds: 0.25|"} {
		if !strings.Contains(summary, line) {
			t.Errorf("the summary lacks %q:\n%s", line, summary)
		}
	}
	for _, s := range sections {
		if !strings.Contains(pageTemplate, "# "+s.heading+"\n") {
			t.Errorf("the page has no heading %q", s.heading)
		}
	}
}

func TestLossInEveryRunGetsALineWithoutAVerdict(t *testing.T) {
	for kafkaMax, want := range map[float64]bool{90: true, 110: false} {
		var runs []runFigures
		for _, p99 := range [][2]float64{{100, 30}, {200, 60}, {300, kafkaMax}} {
			runs = append(runs, runFigures{System: "ringlog", Values: map[string]float64{"p99": p99[0]}}, runFigures{System: "kafka", Values: map[string]float64{"p99": p99[1]}})
		}
		table := (&page{figures: figures{"read": {Runs: runs}}}).Table("catch-up")
		if strings.Contains(table, "|p99|200 (100-300)|") != want || strings.Contains(table, "**") {
			t.Errorf("Kafka up to %g:\n%s", kafkaMax, table)
		}
	}
}

func TestEveryLatencyRowShowsP50AndP99(t *testing.T) {
	for _, d := range definitions() {
		r, err := (&options{profile: short}).newRow(d, "")
		shows := strings.Join(d.shows, " ")
		hasP50, hasP99 := strings.Contains(shows, "p50"), strings.Contains(shows, "p99")
		if err != nil || hasP50 != hasP99 || r.workload.Steps()[0].Paced() && !hasP50 {
			t.Errorf("%s shows %s: %v", d.name, shows, err)
		}
	}
}

func TestDifferencesAreThoseBeyondTheNoise(t *testing.T) {
	runs := []runFigures{
		{System: "ringlog", Values: map[string]float64{"p50": 1, "p99": 3, "CPU s/GB": 60}},
		{System: "ringlog-portable", Values: map[string]float64{"p50": 1, "p99": 2, "CPU s/GB": 100}},
	}
	p := &page{figures: figures{"parts-ping": {Runs: slices.Repeat(runs, runsMin)}}}
	if got := p.Differences("parts"); got != "50 % higher p99 (single records), 40 % lower CPU per byte (single records)" {
		t.Error(got)
	}
}

func TestRatioIsToTheStrongestBase(t *testing.T) {
	at := func(system string, rate float64) runFigures {
		return runFigures{System: system, Values: map[string]float64{"k records/s": rate, "p99": 1 / rate}}
	}
	runs := []runFigures{at("store-uring", 8), at("tidwall-wal", 1), at("raft-wal", 4), at("pebble", 2)}
	p, last := &page{figures: figures{"store-disk": {Runs: slices.Repeat(runs, runsMin)}}}, againstLibraries[len(againstLibraries)-1]
	if got := fmt.Sprint(p.compare("store-disk", last, "k records/s"), p.compare("store-disk", last, "p99")); got != "2.00 0.50" {
		t.Error(got)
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
		{[]float64{100, 200, 202}, []float64{99, 100, 101}, "MB/s", "too close to tell"},
		{[]float64{125, 140, 160}, []float64{80, 100, 120}, "MB/s", "too close to tell"},
		{[]float64{105, 120, 230}, []float64{99, 100, 100}, "MB/s", "too close to tell"},
		{[]float64{101, 101, 101}, []float64{100, 100, 100}, "MB/s", "too close to tell"},
		{[]float64{200, 200}, []float64{100, 100}, "MB/s", notMeasured},
		{[]float64{1, 2, 3}, nil, "MB/s", notMeasured},
	} {
		if got := compare(sample{values: test.values}, sample{values: test.base}, test.metric).String(); got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestSystemThatMissedItsRateDoesNotWin(t *testing.T) {
	missed, sustained := sample{values: []float64{1, 1, 1}, missed: 1}, sample{values: []float64{2, 2, 2}}
	if got := fmt.Sprint(compare(missed, sustained, "p99"), compare(sustained, missed, "p99")); got != "too close to tell **2.00**" {
		t.Error(got)
	}
}

// outcomeWith has three runs of Ringlog around rate, and three of Kafka at twice that.
func outcomeWith(row string, rate float64) outcome {
	o := outcome{Row: row, Version: "1.2.3", Complete: true}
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
	failed, lacksPeer := outcomeWith("pipelined-12", 777), outcomeWith("stock-120", 777)
	failed.Complete, lacksPeer.Omitted = false, []string{"no java"}
	if err := publish(root, "old1234", outcomes{outcomeWith("java-1", 777), outcomeWith("pipelined-12", 20), outcomeWith("stock-120", 30)}); err != nil {
		t.Fatal(err)
	}
	if err := publish(root, "new1234", outcomes{outcomeWith("java-1", 10), failed, lacksPeer}); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(filepath.Join(root, pagePath))
	for part, want := range map[string]int{"777": 0, "|10 (9-11)|": 1, "|20 (19-21)|": 1, "|30 (29-31)|": 1, "**0.50**": 6,
		"are of Ringlog 1.2.3 at commit old1234,": 1, "old1234": 2, "new1234": 2, "Only java-1.": 1, "## Compaction": 0,
		"|\n\nMeasured with Ringlog 1.2.3 at commit new1234: Java, 1 partition.\n": 1} {
		if got := strings.Count(string(text), part); got != want {
			t.Errorf("%q is stated %d times, want %d", part, got, want)
		}
	}
}

func TestScanHasARecordRate(t *testing.T) {
	scan := lab.Flow{Totals: lab.Totals{Records: 9000}, RecordsPerSecond: 4500}
	if got := figuresOf(lab.Result{Sample: lab.Sample{Seconds: 2, Scan: scan}}).Values["k records/s"]; got != 4.5 {
		t.Error(got)
	}
}

func TestRowsThatThePageNoLongerDescribesAreRemoved(t *testing.T) {
	f := figures{"no-such-row": {}, "ping": {}, "java-1": {Volume: fastVolume.String()}, "tailing": {Volume: fastVolume.String()}}
	f.update("", nil)
	if got := fmt.Sprint(slices.Sorted(maps.Keys(f))); got != "[ping tailing]" {
		t.Error(got)
	}
}

func TestMissedRateIsMarkedAndNotPlotted(t *testing.T) {
	at := func(rate string, missed bool) runFigures {
		return runFigures{System: "ringlog", Case: rate, Missed: missed, Values: map[string]float64{"p50": 7}}
	}
	p := page{figures: figures{"latency-rf1": {Runs: slices.Repeat([]runFigures{at("9000", true), at("2000", false)}, runsMin)}}}
	cell, points := p.Cell("latency-rf1@9000", "ringlog", "p50"), p.latencyPlot("latency-rf1", "", "p50").Series[0].Points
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
	links := row(0, 0, 0, 0.5)
	links.Runs[0].Case, links.Runs[1].Case, links.Runs[2].Case, links.Runs[3].Case = "1/0", "1/0", "1/3", "10/0"
	if p.figures["links"] = links; p.MostStolen() != "0.50 cores (`links`)" {
		t.Error("quiet cases hide a disturbed one:", p.MostStolen())
	}
}

func TestTableNamesTheRowsFromAnotherMachine(t *testing.T) {
	usual, moved := rowFigures{Version: "1.2.3", Commit: "abc", Machine: "Xeon"}, rowFigures{Version: "1.2.3", Commit: "abc", Machine: "EPYC"}
	p := &page{figures: figures{"ping": usual, "read": usual, "catch-up-600": moved}}
	want := "\n\nMeasured with Ringlog 1.2.3 at commit abc, on [another machine or system](#conditions): Catching up."
	if got := p.OtherOrigins("catch-up"); got != want {
		t.Errorf("got %q", got)
	}
}
