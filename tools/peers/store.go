package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"ringlog/perf/lab"
	"ringlog/test/kit/volume"
)

const (
	storebench     = "tools/storebench"
	storeSystems   = "store-uring tidwall-wal raft-wal pebble"
	storeWorkloads = "100 B|64 logs, 16 KiB"
	// storeReads run only on the disk, because filling their logs on a volume would take minutes.
	storeReads = "random"
	// storeVolumeBytes has room for the 64 MiB that each of 64 raft-wal instances preallocates.
	storeVolumeBytes = 4.5e9
)

// storeRun is an entry of the JSON that tools/storebench writes.
type storeRun struct {
	System           string        `json:"system"`
	Workload         string        `json:"workload"`
	RecordsPerSecond float64       `json:"records_per_second"`
	P50              time.Duration `json:"p50_ns"`
	P99              time.Duration `json:"p99_ns"`
}

func (e *experiment) measureStore(ctx context.Context, r row) error {
	program, err := e.programPath(storebench)
	if err != nil {
		return err
	}
	path := filepath.Join(e.out, "store.json")
	workloads := storeWorkloads
	if r.volume == (volume.Speed{}) {
		workloads += "|" + storeReads
	}
	command := gently(ctx, program, "-dir", e.diskDir(), "-json", path, "-systems", strings.ReplaceAll(storeSystems, " ", "|"), "-workloads", workloads,
		"-rounds", fmt.Sprint(r.rounds), "-warm-up", r.workload.WarmUp.String(), "-duration", r.workload.Duration.String())
	command.Stderr = os.Stderr
	if _, err := e.alone(ctx, func() (lab.Result, error) { return lab.Result{}, command.Run() }); err != nil {
		return fmt.Errorf("storebench: %w", err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, &e.current.Store)
}

func storeRuns(all []storeRun) (runs []runFigures) {
	for _, s := range all {
		run := runFigures{System: s.System, Case: s.Workload, Values: map[string]float64{}}
		run.set("k records/s", s.RecordsPerSecond/1000)
		run.set("p50", 1000*s.P50.Seconds())
		run.set("p99", 1000*s.P99.Seconds())
		runs = append(runs, run)
	}
	return runs
}
