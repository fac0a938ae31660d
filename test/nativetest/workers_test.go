package nativetest

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
)

func TestWorkers(t *testing.T) {
	t.Parallel()
	run(t, quickGroups(),
		longestStopTimeoutWorks,
		workerPassesAbortedRecords,
		workerRetriesLeaderErrors,
		stopOutlastsStuckHandler,
	)
}

// The longest StopTimeout must not overflow, and cut off the results of the jobs that finish during a stop.
func longestStopTimeoutWorks(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	config := client.WorkerConfig{Group: f.name, Topics: []string{f.name}, StopTimeout: math.MaxInt64, OnError: func(err error) { f.Error(err) }}
	f.check(f.Work(ctx, config, func(job context.Context, _ client.Job) error {
		stop()
		select {
		case <-job.Done():
		case <-time.After(300 * time.Millisecond):
		}
		return nil
	}))
}

// A worker must get neither markers nor aborted records as jobs, and must not stall on them.
func workerPassesAbortedRecords(f *fixture) {
	f.create(1)
	p := f.transactional()
	for n, end := range []func(context.Context, ...*client.Consumer) error{p.AbortTransaction, p.CommitTransaction, p.AbortTransaction, p.CommitTransaction} {
		f.send(p, n, n+1)
		f.check(errors.Join(p.Flush(f.ctx), end(f.ctx)))
	}
	if got := f.workOff(2); !slices.Equal(got, []int{1, 3}) {
		f.Errorf("ran jobs %v", got)
	}
}

// workOff returns the sorted numbers of the first jobs of the test's queue.
func (f *fixture) workOff(count int) []int {
	f.Helper()
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	var jobs []client.Record
	f.check(f.Work(ctx, client.WorkerConfig{Group: f.name, Topics: []string{f.name}}, func(_ context.Context, job client.Job) error {
		if jobs = append(jobs, job.Record); len(jobs) == count {
			stop()
		}
		return nil
	}))
	return slices.Sorted(slices.Values(numbersOf(jobs)))
}

// A worker must go on after errors that a leader change causes.
func workerRetriesLeaderErrors(f *fixture) {
	f.create(1)
	f.store(0, 0, 2)
	rejected := f.rejectRequests(wire.KindExchange, wire.CodeNotLeader)
	go func() {
		for rejected.Load() < 3 && f.ctx.Err() == nil {
			<-time.After(10 * time.Millisecond)
		}
		f.heal()
	}()
	if got := f.workOff(2); !slices.Equal(got, []int{0, 1}) {
		f.Errorf("ran jobs %v", got)
	}
}

// Work must return after StopTimeout although a handler ignores its context.
func stopOutlastsStuckHandler(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	working := inBackground(func() error {
		return f.Work(ctx, client.WorkerConfig{Group: f.name, Topics: []string{f.name}, StopTimeout: 100 * time.Millisecond}, func(context.Context, client.Job) error {
			stop()
			<-f.Context().Done()
			return nil
		})
	})
	_ = f.receive(working)
}
