package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"ringlog/perf/niclab"
)

// measureLinks runs the NIC lab. Its figures come from rate searches, never from a broker's first run.
func (e *experiment) measureLinks(ctx context.Context, r row) error {
	path := filepath.Join(e.out, "links.json")
	command := gently(ctx, e.ringlog.binary, "perf", "nic", "--data-dir", e.dataDir, "--out", path,
		"--rounds", fmt.Sprint(r.rounds), "--duration", r.workload.Duration.String())
	command.Stdout, command.Stderr = os.Stdout, os.Stderr
	if err := command.Run(); err != nil {
		return fmt.Errorf("ringlog perf nic: %w", err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, &e.current.Links)
}

// linkRuns names each case by its Gbps and its groups, as in "10/3".
func linkRuns(report niclab.Report) (runs []runFigures) {
	for _, link := range report.Rows {
		for _, round := range link.Rounds {
			run, recordMB := figuresOf(round.Run), float64(round.Run.Workload.RecordBytes)/1e6
			run.System, run.Case, run.Limit = "ringlog", fmt.Sprint(link.Gbps, "/", round.Run.Workload.Groups), round.Limiting.Limit
			run.set("MB/s", round.Run.CarriedRate()*recordMB)
			run.set("planned MB/s", link.Predicted*recordMB)
			runs = append(runs, run)
		}
	}
	return runs
}
