package lab

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/HdrHistogram/hdrhistogram-go"

	"ringlog/internal/base/textfile"
	"ringlog/perf"
)

// Report is the JSON document of a set of runs.
type Report struct {
	Kind string `json:"kind"`
	// MaxRates is set if the runs are the steps of sweeps.
	MaxRates    []MaxRate        `json:"max_rates,omitempty"`
	Environment perf.Environment `json:"environment"`
	Notes       []string         `json:"notes,omitempty"`
	Runs        Runs             `json:"runs"`
}

const reportKind = "run"

// NewReport returns an empty report for this machine.
func NewReport() Report { return Report{Kind: reportKind, Environment: perf.CurrentEnvironment()} }

// ReadReport reads the output of ringlog perf run or tools/peers.
func ReadReport(path string) (report Report, err error) {
	text, err := textfile.Read(path, 1<<30)
	if err != nil {
		return report, err
	}
	if err := DecodeReport(path, text, &report); err != nil {
		return report, err
	}
	if report.Kind != reportKind {
		return report, rejectKey(path, text, "kind", fmt.Sprintf("is %q, so the file contains no results of ringlog perf run", report.Kind))
	}
	return report, report.Runs.Check(path, text)
}

// Check rejects figures that no run can have. path and text are the report that the runs were decoded from.
func (runs Runs) Check(path string, text []byte) error {
	if len(runs) == 0 {
		return rejectKey(path, text, "runs", "the file contains no results of ringlog perf run")
	}
	for i, r := range runs {
		for _, rule := range r.rules() {
			if !rule.ok {
				return rejectKey(path, text, fmt.Sprintf("runs[%d].%s", i, rule.key), rule.message)
			}
		}
	}
	return nil
}

func notNegative[T int | int64 | float64](key string, value T) rule {
	return rule{key, value >= 0, "must not be negative"}
}

func (r Result) rules() []rule {
	return slices.Concat([]rule{
		{"seconds", r.Seconds > 0 || r.Error != "", "must be positive"},
		between("worker.count", r.Worker.Count, 0, WorkersMax),
		between("worker.index", r.Worker.Index, 0, max(0, r.Worker.Count-1)),
		notNegative("workload.rate", r.Workload.Rate),
		notNegative("workload.groups", r.Workload.Groups),
		notNegative("workload.record_bytes", r.Workload.RecordBytes),
	}, r.Produce.rules("produce."), r.Consume.rules("consume."), r.Scan.rules("scan."))
}

func (f Flow) rules(prefix string) []rule {
	_, err := hdrhistogram.Decode([]byte(f.Histogram))
	return []rule{
		notNegative(prefix+"records", f.Records),
		notNegative(prefix+"bytes", f.Bytes),
		notNegative(prefix+"batch_bytes", f.BatchBytes),
		notNegative(prefix+"records_per_s", f.RecordsPerSecond),
		notNegative(prefix+"mb_per_s", f.MBPerSecond),
		{prefix + "histogram", f.Histogram == "" || err == nil, "is not a compressed HdrHistogram"},
	}
}

// WriteJSON writes what ReadReport reads.
func (r Report) WriteJSON(w io.Writer) error { return json.NewEncoder(w).Encode(r) }
