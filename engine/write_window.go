package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine/scheduler"
)

// source is one of the kinds of writes that share a shard's window. While several wait, each gets the same number of bytes.
type source uint8

const (
	fromTurns     source = iota // queued logs
	fromWriters                 // direct writes
	fromWriteBack               // second copies, also for trims
	sourceCount
)

type sourceShare struct {
	sent    int64
	waiting bool
}

// admission is the part of writeQueue that decides whose write starts next.
type admission struct {
	sources  [sourceCount]sourceShare
	admitted source // last
	level    int64  // what it had sent until then
	paced    bool   // a turn waits for the pace
	probing  bool   // the write that was admitted last found the disk idle

	timer, reportTimer timer
}

// sharedDevice is the policy's view of a disk, for all of its shards.
type sharedDevice struct {
	probeAt, transferProbeAt atomic.Int64 // when the next probes are due
	published                struct {     // see DiskStatus and BackgroundPace
		load, capacity, saturatedFor, waitedFor atomic.Int64
		backgroundYields                        atomic.Bool
	}

	sync.Mutex
	scheduler.Device
	logged   scheduler.Load
	logAgain time.Duration
}

// publish stores only what has changed, so that readers keep their cache line. REQUIRES: d is locked.
func (d *sharedDevice) publish() {
	p := &d.published
	storeChanged(&p.load, int64(d.Load))
	storeChanged(&p.capacity, int64(d.Capacity))
	storeChanged(&p.saturatedFor, int64(d.SaturatedFor))
	storeChanged(&p.waitedFor, int64(d.WaitedFor))
	if p.backgroundYields.Load() != d.BackgroundYields() {
		p.backgroundYields.Store(d.BackgroundYields())
	}
}

func storeChanged(a *atomic.Int64, value int64) {
	if a.Load() != value {
		a.Store(value)
	}
}

func (d *sharedDevice) describe(now time.Duration, status *DiskStatus) {
	d.Lock()
	status.Latency, status.LatencyAge = d.Latency.At(now), d.Latency.Age(now)
	d.Unlock()
	status.WriteCapacity, status.SaturatedFor = d.published.capacity.Load(), time.Duration(d.published.saturatedFor.Load())
	status.WaitedFor = time.Duration(d.published.waitedFor.Load())
	if status.Err == nil {
		status.WriteLoad = int(d.published.load.Load())
	}
}

// loadLogInterval limits how often a disk's change of state is logged.
const loadLogInterval = time.Minute

// saturated reports whether the device is short of bandwidth, so that optional writes should wait.
func (s *shard) saturated() bool { return s.queue.policy.Load != scheduler.Spare }

func (a *admission) waiting() bool {
	return a.sources[fromTurns].waiting || a.sources[fromWriters].waiting || a.sources[fromWriteBack].waiting
}

// backlog returns about how many bytes wait for the device.
func (w *writeQueue) backlog(s *shard) int64 {
	switch {
	case w.writers.count > 0, s.starved.count > 0 && s.journal.full():
		return scheduler.OverlapBytes
	case w.paced, w.sources[fromTurns].waiting:
		return w.bytes
	}
	return 0
}

// measure runs before and after each wait for the disk.
func (w *writeQueue) measure(s *shard) {
	if w.policy.Observe(s.now, w.backlog(s)) && !w.forced {
		w.report(s)
	}
}

// report takes the disk's lock, at most a hundred times a second.
func (w *writeQueue) report(s *shard) {
	d := &s.volume.writes
	d.Lock()
	d.Report(s.now, s.slot, &w.policy)
	d.publish()
	changed := d.Load != d.logged
	logs := changed && s.now >= d.logAgain
	if logs {
		d.logged, d.logAgain = d.Load, s.now+loadLogInterval
	}
	d.Unlock()
	if logs {
		s.logger.Info("disk write load changed", "directory", s.options.Directory, "state", w.policy.Load.String(), "capacity_bytes_per_second", int64(w.policy.Capacity))
	}
	storeChanged(&s.counters.slowdown, d.pace().Slowdown)
	if changed || s.saturated() || w.policy.BackgroundYields() { // the state must end without further appends too
		s.timers.set(&w.reportTimer, s.now+scheduler.Period, w)
	}
}

// diskIdle reports whether no shard of the disk has a write in its window, or a transfer that counts against it.
func (s *shard) diskIdle() bool {
	writes := func(other *shard) bool { return other.counters.windowUsed.Load() }
	if s.queue.policy.WritesAwaitTransfers() && !s.transfersIdle() {
		return false
	}
	return s.queue.policy.InFlight()+s.journal.framed == 0 && !slices.ContainsFunc(s.volume.shards, writes)
}

// admitsTurn is admits for the first queued log.
func (w *writeQueue) admitsTurn(s *shard) bool {
	q, probeAt := &s.journal, time.Duration(s.volume.writes.probeAt.Load())
	soleFrame := q.writing == q.writingLight && w.policy.AdmitsSoleFrame(s.now, probeAt, w.bytes)
	if w.policy.FillsFrame(q.framed) {
		return true
	}
	if soleFrame {
		w.level = max(w.level, w.sources[fromTurns].sent)
		w.probing = w.policy.Probes(s.now, probeAt) && s.diskIdle()
		return true
	}
	if w.paced = w.policy.TurnAt() > s.now && !s.closing; w.paced {
		w.retryAt(s, w.policy.TurnAt())
		return false
	}
	return w.admits(s, fromTurns)
}

// admits reports whether a source may start a write now. Otherwise the shard turns again when that may have changed.
func (w *writeQueue) admits(s *shard, from source) bool {
	own := &w.sources[from]
	own.sent, own.waiting = max(own.sent, w.level), true // an idle source saves up no share
	for _, other := range w.sources {
		if other.waiting && other.sent < own.sent {
			return false
		}
	}
	if r := &s.commit.front; r.pending > 0 && w.policy.AwaitsFlush(s.since(r.startedAt), r.took, s.commit.unflushed) {
		w.retryAt(s, s.now+scheduler.Period)
		return false
	}
	probeAt := time.Duration(s.volume.writes.probeAt.Load())
	if at := w.policy.AdmitsAt(s.now, probeAt, s.journal.framed); at > s.now && !s.diskIdle() {
		w.retryAt(s, at)
		return false
	}
	w.admitted, w.level, own.waiting = from, own.sent, false
	w.probing = w.policy.Probes(s.now, probeAt) && s.diskIdle()
	return true
}

func (w *writeQueue) retryAt(s *shard, at time.Duration) {
	if w.timer.index == 0 || w.timer.at > at {
		s.timers.set(&w.timer, at, w)
	}
}

// submitted counts a write that goes to the device now.
func (w *writeQueue) submitted(s *shard, write *scheduler.Operation, from source) {
	w.sources[from].sent += write.Cost()
	if write.At, write.Probe = s.now, w.probing && !write.Light; write.Probe {
		w.scheduleProbe(s)
	}
	if w.policy.Submitted(*write); s.saturated() {
		s.counters.writeGroups.Add(1)
	}
	w.publishUse(s)
}

// scheduleProbe writes to the disk's shared state at most ten times a second. It is not inlined, because the cost budgets name it.
//
//go:noinline
func (w *writeQueue) scheduleProbe(s *shard) {
	if at := &s.volume.writes.probeAt; int64(s.now) >= at.Load() {
		at.Store(int64(w.policy.NextProbe(s.now)))
	}
}

func (w *writeQueue) completed(s *shard, write scheduler.Operation, direct bool) {
	w.policy.Completed(s.now, write, direct)
	w.probing = false
	w.publishUse(s)
}

func (w *writeQueue) publishUse(s *shard) {
	if used := w.policy.InFlight() > 0; used != s.counters.windowUsed.Load() {
		s.counters.windowUsed.Store(used)
	}
}
