package main

// A virtual machine can be paused by its host, for example at a CPU quota, and no broker can avoid that.
// The probe is a child process with real-time priority that only sleeps, so it wakes late only if the machine did not run it.
// A quota is refilled periodically, so the pauses that it causes all end at the same point of a cycle.

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"ringlog/perf/lab"
)

const (
	// probeVariable holds the probe's duration.
	probeVariable = "PEERS_PAUSE_PROBE"
	probeInterval = 2 * time.Millisecond
	pauseMin      = 3 * time.Millisecond
	// quotaPeriod is the default period of Linux's CPU bandwidth control.
	quotaPeriod = 100 * time.Millisecond
)

// pause ended so long after the probe started.
type pause struct{ End, Length time.Duration }

// probeIfChild prints the pauses and exits, if this process is a probe. It begins when its input is closed.
func probeIfChild() {
	duration, err := time.ParseDuration(os.Getenv(probeVariable))
	if err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // an error also ends the wait
	var pauses []pause
	for start, woke := time.Now(), time.Duration(0); woke < duration; {
		due := woke + probeInterval
		time.Sleep(probeInterval)
		if woke = time.Since(start); woke-due > pauseMin {
			pauses = append(pauses, pause{woke, woke - due})
		}
	}
	if json.NewEncoder(os.Stdout).Encode(pauses) != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

// runWithProbe is lab.Run with a count of the machine's pauses in the measured period.
func (e *experiment) runWithProbe(ctx context.Context, w lab.Workload, target lab.Target, title string) (lab.Result, error) {
	if os.Geteuid() != 0 {
		e.note("Pauses were not counted, which needs root.")
		return lab.Run(ctx, w, target, progress(title))
	}
	self, err := os.Executable()
	if err != nil {
		return lab.Result{Label: target.Label, Workload: w}, err
	}
	var printed bytes.Buffer
	probe := exec.CommandContext(ctx, "chrt", "--fifo", "50", self)
	probe.Env, probe.Stdout, probe.Stderr = append(os.Environ(), "GOMAXPROCS=1", fmt.Sprint(probeVariable, "=", w.Duration.Duration)), &printed, os.Stderr
	input, err := probe.StdinPipe()
	if err == nil {
		err = probe.Start() // before the measured period, which its startup would disturb
	}
	if err != nil {
		return lab.Result{Label: target.Label, Workload: w}, fmt.Errorf("start the pause probe: %w", err)
	}
	target.Observe = func(context.Context, time.Duration) error { return input.Close() }
	result, err := lab.Run(ctx, w, target, progress(title))
	input.Close() // in case the run failed before its measured period
	var pauses []pause
	if failure := errors.Join(probe.Wait(), json.Unmarshal(printed.Bytes(), &pauses)); failure != nil {
		return result, errors.Join(err, fmt.Errorf("pause probe: %w", failure))
	}
	var total time.Duration
	for _, p := range pauses {
		total += p.Length
	}
	e.observed = map[string]float64{"pauses": float64(len(pauses)), "pauses on grid": float64(onGrid(pauses)), "% paused": 100 * total.Seconds() / w.Duration.Seconds()}
	return result, err
}

// onGrid returns the largest number of pauses that end within the same millisecond of the quota's period.
func onGrid(pauses []pause) (most int) {
	for _, first := range pauses {
		count := 0
		for _, p := range pauses {
			if ((p.End-first.End)%quotaPeriod+quotaPeriod)%quotaPeriod < time.Millisecond {
				count++
			}
		}
		most = max(most, count)
	}
	return most
}
