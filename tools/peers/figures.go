package main

// The published figures are one committed JSON file, with a few numbers for each run. page.go renders it.

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/perf/lab"
)

const (
	figuresPath = "docs/benchmarks.json"
	// runsMin is the fewest runs that are published or compared.
	runsMin = 3
	// gapMin is the smallest logarithmic gap between two ranges that counts as a difference.
	gapMin = 0.02
	// unfinishedMetric is 1 in a run that reached its time limit before its work was done, and otherwise absent.
	unfinishedMetric = "unfinished"
)

// figures are by the name of the row.
type figures map[string]rowFigures

type rowFigures struct {
	Version  string `json:"version"`
	Commit   string `json:"commit"`
	Date     string `json:"date"`
	Machine  string `json:"machine"`
	Workload string `json:"workload"`
	// Volume is empty for the machine's disk.
	Volume string       `json:"volume,omitempty"`
	Notes  []string     `json:"notes,omitempty"`
	Runs   []runFigures `json:"runs"`
}

type runFigures struct {
	System string `json:"system"`
	// Case is the offered records per second, a link, or a workload of the store.
	Case string `json:"case,omitempty"`
	// Missed is set if the offered rate was not sustained.
	Missed bool               `json:"missed,omitempty"`
	Limit  lab.Limit          `json:"limit,omitempty"`
	Values map[string]float64 `json:"values"`
}

// higherIsBetter has every metric.
var higherIsBetter = map[string]bool{"MB/s": true, "k records/s": true, "planned MB/s": true, "seconds": false, "cores": false, "% disk busy": false,
	"p50": false, "p99": false, "end-to-end p50": false, "end-to-end p99": false, "CPU s/GB": false, "device bytes/byte": false, "stolen cores": false,
	"p99.9": false, "max": false, "neighbor MB/s": true, "deleted GB": true, "pauses": false, "pauses on grid": false, "% paused": false,
	"MB left": false, "device writes/s": false, deliveryCostMetric: false, unfinishedMetric: false}

// set keeps four digits, and ignores a value that is not finite.
func (r runFigures) set(metric string, value float64) {
	if !math.IsNaN(value) && !math.IsInf(value, 0) {
		r.Values[metric], _ = strconv.ParseFloat(strconv.FormatFloat(value, 'g', 4, 64), 64)
	}
}

func figuresOf(r lab.Result) runFigures {
	run, flow := runFigures{System: r.Label, Values: map[string]float64{}}, r.Primary(r.Workload)
	if r.Workload.Paced() {
		run.Case, run.Missed = strconv.FormatFloat(r.Workload.Rate, 'f', -1, 64), !r.KeptUp()
	}
	if r.Verdict != nil {
		run.Limit = r.Verdict.Limit
		run.set("stolen cores", r.StolenCPUSeconds/r.Seconds)
	}
	run.set("seconds", r.Seconds)
	run.set("MB/s", flow.MBPerSecond)
	if r.Produce.Records > 0 {
		run.set("k records/s", r.CarriedRate()/1000)
	} else if r.Scan.Records > 0 {
		run.set("k records/s", r.Scan.RecordsPerSecond/1000)
	}
	if brokers := r.Evidence.Brokers; len(brokers) == 1 && len(brokers[0].Devices) == 1 {
		run.set("% disk busy", 100*brokers[0].Devices[0].BusySeconds/brokers[0].Seconds)
	}
	for prefix, f := range map[string]lab.Flow{"": r.Produce, "end-to-end ": r.Consume} {
		if f.Latency != nil {
			run.set(prefix+"p50", float64(f.Latency.P50)/1000)
			run.set(prefix+"p99", float64(f.Latency.P99)/1000)
		}
	}
	if r.DeletedRecords > 0 {
		run.set("deleted GB", float64(r.DeletedRecords)*float64(r.Workload.RecordBytes)/1e9)
	}
	if l := r.Produce.Latency; l != nil && r.Workload.Duration.Duration >= time.Minute {
		run.set("p99.9", float64(l.P999)/1000)
		run.set("max", float64(l.Max)/1000)
	}
	if r.Brokers != nil {
		run.set("cores", r.BrokerTotal().CPUSeconds/r.Seconds)
		run.set("CPU s/GB", r.BrokerTotal().CPUSeconds*1e9/float64(flow.Bytes))
	}
	if r.Device != nil {
		run.set("device bytes/byte", float64(r.Device.ReadBytes+r.Device.WriteBytes)/float64(flow.Bytes))
		run.set("device writes/s", float64(r.Device.WriteOperations)/r.Seconds)
	}
	return run
}

// update replaces the rows that were measured whole, so that a failure or a missing peer costs no published figure.
// It removes the rows that are no longer defined, or that were measured on another device than the page describes.
func (f figures) update(commit string, all outcomes) {
	maps.DeleteFunc(f, func(name string, row rowFigures) bool {
		d, defined := definitionOf(name)
		return !defined || row.Volume != d.volumeText()
	})
	for _, o := range all {
		if !o.whole() {
			continue
		}
		row := rowFigures{Version: o.Version, Commit: commit, Date: o.Date, Machine: o.Machine, Workload: "ringlog perf nic", Notes: o.Report.Notes, Runs: linkRuns(o.Links)}
		if o.Store != nil {
			row.Workload, row.Runs = "tools/storebench", storeRuns(o.Store)
		}
		d, _ := definitionOf(o.Row)
		row.Volume = d.volumeText()
		for i, r := range o.Report.Runs {
			if r.Label == "baseline" || strings.HasSuffix(r.Workload.Name, crossCheckSuffix) {
				continue
			}
			run := figuresOf(r)
			for metric, value := range o.Observed[i] {
				run.set(metric, value)
			}
			row.Workload, row.Runs = r.Workload.Caption(), append(row.Runs, run)
		}
		f[o.Row] = row
	}
}

// readFigures takes a missing file for an empty one.
func readFigures(path string) (figures, error) {
	f := figures{}
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &f)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return f, nil
}

// withinRun matches the line breaks inside an indented run.
var withinRun = regexp.MustCompile(`\n\t{4,}|\n\t{3}(\})`)

// write puts each run on one line.
func (f figures) write(w io.Writer) error {
	text, err := json.MarshalIndent(f, "", "\t")
	if err == nil {
		_, err = fmt.Fprintf(w, "%s\n", withinRun.ReplaceAll(text, []byte("$1")))
	}
	return err
}

// sample is a metric in the runs of one system.
type sample struct {
	values     []float64
	missed     int
	unfinished bool
}

func (s sample) median() float64 { return lab.Median(s.values) }

// differsFrom reports a difference beyond the noise: on a logarithmic scale, the gap between the two ranges exceeds 2 %
// and half of their mean width. Ranges of three runs are often apart by chance.
func (s sample) differsFrom(other sample) bool {
	low, high := s.values, other.values
	if s.median() > other.median() {
		low, high = high, low
	}
	width := func(values []float64) float64 { return math.Log(slices.Max(values) / slices.Min(values)) }
	return math.Log(slices.Min(high)/slices.Max(low)) > max(gapMin, (width(low)+width(high))/4)
}
