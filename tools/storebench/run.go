package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/internal/base/datadir"
)

// payloadBytes is the size of the random data from which records are taken. It far exceeds a compression window.
const payloadBytes = 16 << 20

type workload struct {
	name                       string
	writers, logs, recordBytes int
	// cancelable gives each call a context that can be canceled. Only the store takes one.
	cancelable bool
	// With pick, the workload's one goroutine reads instead of writing, from a log of so many records.
	pick    picker
	records int
}

func allWorkloads() []workload {
	return []workload{
		appends("1 writer, 1 log, 100 B", 1, 1, 100),
		{name: "1 writer, 1 log, 100 B, cancelable", writers: 1, logs: 1, recordBytes: 100, cancelable: true},
		appends("64 writers, 1 log, 100 B", 64, 1, 100),
		appends("64 writers, 64 logs, 100 B", 64, 64, 100),
		appends("1 writer, 1 log, 16 KiB", 1, 1, 16<<10),
		appends("64 writers, 1 log, 16 KiB", 64, 1, 16<<10),
		appends("64 writers, 64 logs, 16 KiB", 64, 64, 16<<10),
		reads("last of 4 MiB", pickLast, 4<<20),
		reads("previous of 4 MiB", pickPrevious, 4<<20),
		reads("random of 4 MiB", pickRandom, 4<<20),
		reads("random of 64 MiB", pickRandom, 64<<20),
	}
}

func appends(name string, writers, logs, recordBytes int) workload {
	return workload{name: name, writers: writers, logs: logs, recordBytes: recordBytes}
}

// result describes one run.
type result struct {
	System           string        `json:"system"`
	Workload         string        `json:"workload"`
	Round            int           `json:"round"`
	RecordsPerSecond float64       `json:"records_per_second"`
	P50              time.Duration `json:"p50_ns"`
	P99              time.Duration `json:"p99_ns"`
}

func (o *options) runRounds(ctx context.Context, systems []system, workloads []workload) (results []result, _ error) {
	payload := make([]byte, payloadBytes)
	rand.Read(payload)
	for round := range o.rounds {
		for _, w := range workloads {
			for i := range systems {
				s := systems[(i+round)%len(systems)] // each round starts with another system
				r, err := o.runOnce(ctx, s, w, payload)
				if err != nil {
					return nil, fmt.Errorf("%s with %s: %w", s.name, w.name, err)
				}
				r.System, r.Workload, r.Round = s.name, w.name, round+1
				log.Printf("round %d/%d  %-34s  %-14s  %7.0f records/s  p99 %v", r.Round, o.rounds, w.name, s.name, r.RecordsPerSecond, r.P99.Round(time.Microsecond))
				results = append(results, r)
			}
		}
	}
	return results, nil
}

func (o *options) runOnce(ctx context.Context, s system, w workload, payload []byte) (_ result, err error) {
	dir, err := os.MkdirTemp(o.dir, "storebench-")
	if err != nil {
		return result{}, err
	}
	// The fsync commits the removal, which would otherwise delay the next run.
	defer func() { err = errors.Join(err, os.RemoveAll(dir), datadir.Sync(o.dir)) }()
	db, err := s.open(dir, w.logs)
	if err != nil {
		return result{}, err
	}
	runtime.GC()
	measure := o.measure
	if w.pick != nil {
		measure = o.measureReads
	}
	r, acknowledged, err := measure(ctx, db, w, payload)
	if err := errors.Join(err, db.Close()); err != nil {
		return result{}, err
	}
	return r, verify(s, dir, acknowledged)
}

// measure also returns the number of acknowledged records in each log, including those of the warm-up.
func (o *options) measure(ctx context.Context, db database, w workload, payload []byte) (r result, acknowledged []int64, _ error) {
	counts, latencies := make([]int64, w.writers), make([][]time.Duration, w.writers)
	start := time.Now().Add(o.warmUp)
	end := start.Add(o.duration)
	writers, ctx := errgroup.WithContext(ctx)
	callContext := ctx
	if !w.cancelable {
		callContext = context.WithoutCancel(ctx)
	}
	for i := range w.writers {
		writers.Go(func() error {
			var count int64
			var measured []time.Duration
			for position := i * len(payload) / w.writers; ctx.Err() == nil; position += w.recordBytes {
				sent := time.Now()
				if err := db.append(callContext, i%w.logs, payload[position%(len(payload)-w.recordBytes):][:w.recordBytes]); err != nil {
					return err
				}
				count++
				now := time.Now()
				if now.After(start) {
					measured = append(measured, now.Sub(sent))
				}
				if now.After(end) {
					counts[i], latencies[i] = count, measured
					return nil
				}
			}
			return ctx.Err()
		})
	}
	if err := writers.Wait(); err != nil {
		return result{}, nil, err
	}
	acknowledged = make([]int64, w.logs)
	for i, count := range counts {
		acknowledged[i%w.logs] += count
	}
	// Each writer's last append completed after the end. It counts for the latency, so that a stall shows, but not for the rate.
	all := slices.Concat(latencies...)
	slices.Sort(all)
	return result{RecordsPerSecond: float64(len(all)-w.writers) / o.duration.Seconds(), P50: all[len(all)/2], P99: all[len(all)*99/100]}, acknowledged, nil
}

func verify(s system, dir string, acknowledged []int64) (err error) {
	db, err := s.open(dir, len(acknowledged))
	if err != nil {
		return fmt.Errorf("reopen: %w", err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	for i, want := range acknowledged {
		stored, err := db.count(i)
		if err != nil {
			return err
		}
		if stored != want {
			return fmt.Errorf("log %d has %d records after reopening, but %d were acknowledged", i, stored, want)
		}
	}
	return nil
}
