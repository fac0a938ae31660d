package niclab

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/internal/base/chart"
	"ringlog/perf/lab"
)

// sweep alternates calibration and measurement, so that both see the same drift of the machine.
// With an error, it returns the rows that it has measured.
func (e experiment) sweep(ctx context.Context, s schedule) (all results, err error) {
	if len(s.calibration) > 0 {
		if _, err := e.run(ctx, "warming up the brokers", s.calibration[0]); err != nil {
			return nil, err
		}
	}
	calibration := map[string]lab.Runs{}
	for round := 1; round <= e.Rounds && err == nil; round++ {
		label := fmt.Sprintf("round %d/%d", round, e.Rounds)
		if err = e.calibrate(ctx, label, s.calibration, calibration); err == nil {
			all, err = e.measure(ctx, label, s.rows, all)
		}
	}
	for i := range all {
		all[i].summarize()
		err = cmp.Or(err, all[i].predict(calibration[all[i].workload().Compression]))
	}
	return all, err
}

// calibrate adds runs without a link limit, by codec.
func (e experiment) calibrate(ctx context.Context, label string, workloads []lab.Workload, runs map[string]lab.Runs) error {
	if err := shape(e.network, calibrationGbps); err != nil {
		return err
	}
	for i, w := range workloads {
		run, err := e.run(ctx, fmt.Sprintf("%s, calibration %d/%d", label, i+1, len(workloads)), w)
		if err != nil {
			return err
		}
		runs[w.Compression] = append(runs[w.Compression], run)
	}
	return nil
}

// measure adds one round to every row.
func (e experiment) measure(ctx context.Context, label string, rows []load, all results) (_ results, err error) {
	var iperfBits float64
	for i, l := range rows {
		if i == 0 || l.gbps != rows[i-1].gbps {
			if err = shape(e.network, l.gbps); err == nil && e.Diagnose {
				iperfBits, err = verify(ctx, e.network)
			}
			if err != nil {
				return all, err
			}
		}
		label := fmt.Sprintf("%s, row %d/%d (%s)", label, i+1, len(rows), l.name(e.congestion))
		found, err := e.search(ctx, label, l)
		if err != nil {
			return all, fmt.Errorf("%s: %w", label, err)
		}
		if i == len(all) {
			all = append(all, result{Gbps: l.gbps, Congestion: e.congestion, Volume: e.Volume, Offered: l.workload.Rate})
		}
		found.IperfBits = iperfBits
		all[i].Rounds = append(all[i].Rounds, found)
		e.Progress(fmt.Sprintf("%s: reached %s records/s", label, chart.Number(sustained(found.Run))))
	}
	return all, nil
}

// search finds the highest sustained rate. A load with a rate runs once.
func (e experiment) search(ctx context.Context, label string, l load) (round, error) {
	var latest []tcpStats
	if e.Diagnose {
		e.target.Observe = func(ctx context.Context, period time.Duration) (err error) {
			latest, err = observeTCP(ctx, e.network.Enter, e.congestion, period)
			return err
		}
	}
	w := l.workload
	if w.Rate > 0 || w.Producers == 0 {
		run, err := e.run(ctx, label, w)
		return round{Run: run, TCP: latest, Limiting: limiting(run, nil)}, err
	}
	var runs lab.Runs
	byStart := map[time.Time][]tcpStats{}
	best, err := lab.Saturate(func(rate float64) (lab.Result, error) {
		w.Rate = rate
		run, err := e.run(ctx, label, w)
		runs, byStart[run.Started] = append(runs, run), latest
		return run, err
	})
	return round{Run: best, TCP: byStart[best.Started], Limiting: limiting(best, runs), steps: runs}, err
}

func (e experiment) run(ctx context.Context, label string, w lab.Workload) (lab.Result, error) {
	offered := "unpaced"
	if w.Rate > 0 {
		offered = chart.Number(w.Rate) + " records/s offered"
	}
	e.Progress(label + ": " + offered)
	// The previous topic's deletion must not count against this run.
	for _, node := range e.nodes {
		if err := syncFileSystem(node.DataDir); err != nil {
			return lab.Result{}, err
		}
	}
	return lab.Run(ctx, w, e.target, func(string) {})
}

func syncFileSystem(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	return unix.Syncfs(int(dir.Fd()))
}
