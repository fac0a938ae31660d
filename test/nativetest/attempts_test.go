package nativetest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
)

func TestOnlyFailuresUseAttempts(t *testing.T) {
	t.Parallel()
	run(t, quickGroups(), postponementUsesNoAttempt, delaysNeedAUnit, delaysAboveTheLimitAreReported, stopsUseNoAttempts, undecodableJobFails)
}

// attempts runs a worker for some deliveries, and returns each as "offset#attempt".
func (f *fixture) attempts(count int, config client.WorkerConfig, handle func(context.Context) error) string {
	f.Helper()
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	config.Group, config.Topics = f.name, []string{f.name}
	var seen []string
	f.check(f.Work(ctx, config, func(ctx context.Context, job client.Job) error {
		if seen = append(seen, fmt.Sprintf("%d#%d", job.Offset, job.Attempt)); len(seen) == count {
			stop()
		}
		return handle(ctx)
	}))
	return strings.Join(seen, " ")
}

func (f *fixture) wantAttempts(got, want string) {
	f.Helper()
	if got != want {
		f.Fatalf("ran %s, want %s", got, want)
	}
}

func acceptJob(context.Context) error { return nil }

// A job must outlast more postponements than it has attempts, while RetryAfter stays a failure.
func postponementUsesNoAttempt(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	config := client.WorkerConfig{OnError: func(err error) { f.Error(err) }}
	postpone := func(context.Context) error { return fmt.Errorf("rate limit: %w", client.Postpone(0)) }
	f.wantAttempts(f.attempts(12, config, postpone), strings.TrimSpace(strings.Repeat("0#1 ", 12)))
	f.wantAttempts(f.attempts(2, config, func(context.Context) error { return client.RetryAfter(0, nil) }), "0#1 0#2")
}

func delaysNeedAUnit(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	for _, c := range []struct {
		result error
		want   int32
	}{{client.Postpone(30), 1}, {client.Postpone(123457), 0}, {client.RetryAfter(30_000, nil), 1}} { // 123457 is as from a random jitter
		var reports atomic.Int32
		config := client.WorkerConfig{OnError: func(err error) {
			if strings.Contains(err.Error(), "needs a unit") {
				reports.Add(1)
			}
		}}
		f.wantAttempts(f.attempts(1, config, func(context.Context) error { return c.result }), "0#1")
		if reports.Load() != c.want {
			f.Errorf("%v: %d reports, want %d", c.result, reports.Load(), c.want)
		}
	}
}

func delaysAboveTheLimitAreReported(f *fixture) {
	const week = 7 * 24 * time.Hour
	f.create(1)
	for offset, c := range []struct {
		result error
		want   int32
	}{{client.Postpone(week), 0}, {client.Postpone(4 * week), 1}, {client.RetryAfter(week, nil), 0}, {client.RetryAfter(4*week, nil), 1}} {
		f.store(0, offset, offset+1)
		var reports atomic.Int32
		config := client.WorkerConfig{OnError: func(err error) {
			if strings.Contains(err.Error(), "at most 7 days") {
				reports.Add(1)
			}
		}}
		f.wantAttempts(f.attempts(1, config, func(context.Context) error { return c.result }), fmt.Sprint(offset, "#1"))
		if reports.Load() != c.want {
			f.Errorf("%v: %d reports, want %d", c.result, reports.Load(), c.want)
		}
	}
}

// Neither the prefetched jobs nor the one that StopTimeout interrupts have failed.
func stopsUseNoAttempts(f *fixture) {
	f.create(1)
	f.store(0, 0, 3)
	for range 6 {
		f.wantAttempts(f.attempts(1, client.WorkerConfig{Prefetch: 5, StopTimeout: time.Millisecond}, func(ctx context.Context) error {
			<-ctx.Done()
			return fmt.Errorf("sending: %w", ctx.Err())
		}), "0#1")
	}
	f.wantAttempts(f.attempts(1, client.WorkerConfig{Prefetch: 5}, acceptJob), "0#1") // a stop begins no further job
	f.wantAttempts(f.attempts(2, client.WorkerConfig{}, acceptJob), "1#1 2#1")
}

// The jobs of a batch that fails its checksum must fail at once, and those of the next batch must run.
func undecodableJobFails(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	f.store(0, 1, 2)
	f.setRule(func(p *frame) bool {
		if !p.request && p.Kind == wire.KindExchange && damageFirstBatch(p.bytes) {
			f.heal()
		}
		return true
	})
	var reported atomic.Bool
	config := client.WorkerConfig{Prefetch: 5, OnError: func(err error) { reported.Store(reported.Load() || errors.Is(err, client.ErrCorrupt)) }}
	if f.wantAttempts(f.attempts(2, config, acceptJob), "1#1 0#2"); !reported.Load() {
		f.Error("OnError has not seen ErrCorrupt")
	}
}

// damageFirstBatch changes the checksum of the batch at offset 0, if the frame has it.
func damageFirstBatch(frame []byte) bool {
	const lengthAt, magicAt, headerBytes = 8, 16, 61
	for at := 0; at+headerBytes <= len(frame); at++ {
		batch := frame[at:]
		if length := int(batch[lengthAt+3]); string(batch[:lengthAt+3]) == strings.Repeat("\x00", lengthAt+3) && length > headerBytes-12 && batch[magicAt] == 2 {
			batch[magicAt+1] ^= 1
			return true
		}
	}
	return false
}
