package engine

import (
	"errors"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
)

func TestSlowDiskIsNotHung(t *testing.T) {
	const step = 100 * time.Millisecond
	for name, c := range map[string]struct {
		latency, first time.Duration // of a stream of operations, and of one more at the start
		hungAt         time.Duration // at the latest, or 0 for never
	}{
		"an fsync behind a queue":    {3 * time.Second, 15 * time.Second, 0},
		"a growing queue":            {20 * time.Second, step, 0},
		"one stuck, the others fast": {step, time.Hour, SlowAfter + eraLength},
		"one stuck, the others slow": {2 * time.Second, time.Hour, 22 * time.Second},
		"one stuck in a long queue":  {20 * time.Second, time.Hour, 90 * time.Second},
	} {
		r, _ := crashRig(t, LogConfig{}, nil)
		s, start := r.log.shard, r.now
		due := map[*disk.Operation]time.Duration{}
		submit := func(latency time.Duration) {
			op := &disk.Operation{Kind: disk.Write}
			due[op] = r.now + latency
			s.device.submitted(op)
		}
		submit(c.first)
		var hungAt, oldest time.Duration
		for hungAt == 0 && r.now-start < 2*time.Minute {
			r.now += step
			if err := r.step.Turn(); err != nil {
				t.Fatal(err)
			}
			submit(min(c.latency, r.now-start))
			for op, at := range due {
				if at <= r.now {
					s.device.completed(op)
					delete(due, op)
				}
			}
			m, d := r.step.Metrics(), r.step.Disks()[0]
			if oldest = max(oldest, d.Pending); d.Stalled || m.SlowShards > 0 || m.SlowTimes > 0 {
				hungAt = r.now - start
			}
		}
		if oldest < SlowAfter-step || hungAt > c.hungAt || hungAt == 0 && c.hungAt != 0 {
			t.Errorf("%s: hung after %v, oldest operation %v", name, hungAt, oldest)
		}
		for op := range due {
			s.device.completed(op)
		}
		r.close()
	}
}

func TestBacklogInTheWriteQueueIsReported(t *testing.T) {
	r, _ := crashRig(t, LogConfig{}, nil)
	defer r.close()
	l, s := r.log, r.log.shard
	expect := func(ticks int, want time.Duration) {
		t.Helper()
		for range ticks {
			s.device.expire(s)
		}
		if d := r.step.Disks()[0]; d.Backlog != want || r.step.Metrics().Backlog != want || d.Stalled {
			t.Errorf("want a backlog of %v: %+v", want, d)
		}
	}
	s.queue.writers.push(l)
	expect(9, 0) // always queued, but it keeps up
	l.next.offset++
	expect(9, 8*time.Second)
	l.next.offset--
	expect(1, 8*time.Second) // until the next log is measured
	s.queue.writers.pop()
	expect(1, 0)
}

func TestOverloadedDiskRejectsWaitingAppendsOnlyForAnotherDisk(t *testing.T) {
	r, logs := newSmallTailRig(t)
	slow, other := logs[0].shard.volume, logs[20].shard
	r.disks[0].AddFault(crash.Fault{Kind: disk.Write, Effect: crash.Hang})
	var last *produced
	for n := range 4 {
		last = groupOf(uint64(n), 20<<10, logs[:20]...)
		r.step.Append(&last.AppendGroup)
	}
	r.run(time.Second)
	expect := func(what string, backlog time.Duration, otherAppends int64, rejects bool) {
		t.Helper()
		for range 20 {
			other.counters.appends.Add(otherAppends)
			for _, s := range slow.shards {
				s.device.overload.tick(s, backlog)
			}
		}
		if slow.shards[0].device.overload.active != rejects {
			t.Fatalf("%s: want rejections %t", what, rejects)
		}
	}
	expect("a short backlog", SlowAfter-eraLength, 1, false)
	expect("the other disk is idle", SlowAfter, 0, false)
	other.counters.device.backlog.Store(int64(SlowAfter))
	expect("both are overloaded", SlowAfter, 1, false)
	other.counters.device.backlog.Store(0)
	if last.consumed != 0 {
		t.Fatal("the appends have not waited")
	}
	for _, l := range logs[:20] {
		l.shard.queue.weigh(l, 64<<20) // a light log would go on waiting
	}
	expect("the other disk is in use", SlowAfter, 1, true)
	if a := &last.Appends[0]; last.consumed != 1 || !errors.Is(a.Err, ErrDiskSlow) || a.Log.replication.noSpace != 0 {
		t.Fatalf("consumed %d times, with %v and %d rejections for space", last.consumed, a.Err, a.Log.replication.noSpace)
	}
	expect("the backlog is gone", 0, 1, false)
	for _, s := range slow.shards {
		s.options.RequestsWait = func() bool { return true }
	}
	expect("the other disk's appends may wait for request memory", SlowAfter, 0, true)
	for _, s := range other.volume.shards {
		held := s.counters.logs.Swap(0)
		defer s.counters.logs.Add(held)
	}
	expect("the other disk has no logs", SlowAfter, 0, false)
	r.disks[0].ClearFaults()
	r.close()
}
