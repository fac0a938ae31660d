package lab

import (
	"encoding/json"
	"fmt"
	"io"

	"ringlog/internal/base/textfile"
	"ringlog/perf"
)

// Report is the JSON document of a set of runs.
type Report struct {
	Kind        string           `json:"kind"`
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
	if err := json.Unmarshal(text, &report); err != nil {
		return report, fmt.Errorf("%s is not a report of ringlog perf run: %w", path, err)
	}
	if report.Kind != reportKind || len(report.Runs) == 0 {
		return report, fmt.Errorf("%s contains no results of ringlog perf run", path)
	}
	return report, nil
}

// WriteJSON writes what ReadReport reads.
func (r Report) WriteJSON(w io.Writer) error { return json.NewEncoder(w).Encode(r) }
