package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
)

// A disk that has failed can return without a restart:
//
//	online ─ FailDisk, SuspendDisk ─▶ offline ─ CloseDisk ─▶ closed ─ ReopenDisk ─▶ recovered ─ AdmitDisk ─▶ online
//	                                     ▲                                │ failure       │ failure
//	                                     └────────────────────────────────┴───────────────┘
//
// CloseDisk is a crash of the disk's shards: they write nothing more and keep nothing. ReopenDisk is their startup. The
// shards' threads and inboxes stay, so other disks notice neither.
//
// An offline disk's shards keep running, poisoned, because they may keep the deadline of a read that spans disks. Calls
// that wait for them return ErrDiskOffline, and shutdown waits one second for them. The broker admits a recovered disk
// after meta.RestartLogs.

// movePoll is how often CloseDisk checks whether the disk's moves have ended.
const movePoll = 10 * time.Millisecond

// A disk is reopened at most reopeningsMax times for one log, because that interrupts all others. The count ends when the
// log works reopeningsMemory after the last time.
const reopeningsMax, reopeningsMemory = 2, time.Hour

// reopenings counts how often a disk was suspended while a log was poisoned.
type reopenings struct {
	count int
	last  time.Duration
}

// WriteFailure returns the failed disk operation that has poisoned a shard or a log of an online disk, or has left a move
// undecided, or nil. Reopening the disk may end such a failure, unlike one that is caused by corrupt or missing files, or that
// keeps returning. Calls for one disk must not overlap with each other or with SuspendDisk.
func (e *Engine) WriteFailure(ctx context.Context, index int) (cause error) {
	v := e.volumes[index]
	if v.err() != nil {
		return nil
	}
	defer func() { v.life.Load().writeFailed.Store(cause != nil) }()
	v.poisoned = nil
	var open int64
	var last error
	for _, s := range v.shards {
		if open += s.counters.logs.Load(); s.counters.poisoned.Load()+s.counters.shardPoisoned.Load() == 0 {
			continue
		}
		var whole error
		var logs map[LogID]error
		if e.call(ctx, s, func(*job) error { whole, logs = s.err, s.failedWriters(); return nil }) != nil {
			return nil
		}
		if whole != nil {
			v.poisoned = nil
			return whole
		}
		for _, id := range slices.SortedFunc(maps.Keys(logs), func(a, b LogID) int { return bytes.Compare(a[:], b[:]) }) {
			if v.poisoned, last = append(v.poisoned, id), logs[id]; v.reopenedFor[id].count < reopeningsMax {
				cause = last
			}
		}
	}
	for _, x := range e.mover.awaitingReopening(v) {
		if !x.isGuessedSource() {
			open++ // the source has counted its log
		}
		last = fmt.Errorf("engine: a move between disks has failed at the rename of %s", x.path)
		if v.poisoned = append(v.poisoned, x.name.LogID); v.reopenedFor[x.name.LogID].count < reopeningsMax {
			cause = last
		}
	}
	if int64(len(v.poisoned)) >= open { // no other log would be interrupted
		v.poisoned = nil
		return last
	}
	maps.DeleteFunc(v.reopenedFor, func(id LogID, r reopenings) bool {
		return e.options.Monotonic()-r.last >= reopeningsMemory && !slices.Contains(v.poisoned, id)
	})
	return cause
}

// failedWriters returns the logs that a disk operation has poisoned, with their errors.
func (s *shard) failedWriters() map[LogID]error {
	logs := make(map[LogID]error)
	for l := range s.logs.all {
		if _, failed := errors.AsType[*disk.OperationError](l.failed); failed && !errors.Is(l.failed, fs.ErrNotExist) && len(s.engine.mover.undecided(l.id)) == 0 {
			logs[l.id] = l.failed
		}
	}
	return logs
}

// SuspendDisk takes a disk offline in order to reopen it after a WriteFailure. Unlike FailDisk it does not call Options.DiskFailed.
func (e *Engine) SuspendDisk(index int, cause error) {
	v := e.volumes[index]
	for _, id := range v.poisoned {
		v.reopenedFor[id] = reopenings{v.reopenedFor[id].count + 1, e.options.Monotonic()}
	}
	e.takeOffline(v, fmt.Errorf("it is being reopened after a failure: %w", cause), func() {})
}

type diskExplanation struct {
	text         string
	needsRestart bool
}

// ExplainDisk adds to the DiskStatus of an offline disk why it is not reopened, and whether waiting is of no use.
func (e *Engine) ExplainDisk(index int, text string, needsRestart bool) {
	e.volumes[index].life.Load().explanation.Store(&diskExplanation{text, needsRestart})
}

// CloseDisk closes the logs and all files of an offline disk, so that it can be unmounted. It waits for the operations
// that the device has, however long it hangs, and submits no others. Calls for one disk must not overlap with each other
// or with ReopenDisk.
func (e *Engine) CloseDisk(ctx context.Context, index int) error {
	v := e.volumes[index]
	life := v.life.Load()
	if life.err() == nil {
		return fmt.Errorf("engine: cannot close the disk %s: it is not offline", v.options.Directory)
	}
	<-life.offline // the shards have been told
	for _, s := range e.shards {
		s.inbox.send(message{}) // a move on another disk notices the failure
	}
	for e.mover.uses(v) || v.movingLogs.Load() > 0 { // neither shard would close a log that is between them
		if err := e.pause(ctx, movePoll); err != nil {
			return err
		}
	}
	return e.swapDisks(ctx, v, nil)
}

// uses reports whether a running move has the disk as its source or target.
func (q *mover) uses(v *volume) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.running, func(m *dirMove) bool { return m.to == v || m.startedOn == v.index })
}

// pause lets the shards work for a moment.
func (e *Engine) pause(ctx context.Context, duration time.Duration) error {
	if e.drive != nil {
		return e.drive()
	}
	select {
	case <-time.After(duration):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-e.done:
		return ErrClosed
	}
}

// diskSwap asks a shard to give up its disk and everything that it knows about it.
type diskSwap struct {
	reopen *DiskOptions // if set, the shard opens its disk again
	done   *call
}

func (e *Engine) swapDisks(ctx context.Context, v *volume, reopen *DiskOptions) error {
	swaps := make([]*diskSwap, len(v.shards))
	for i, s := range v.shards {
		swaps[i] = &diskSwap{reopen, &call{ended: make(chan struct{})}}
		s.post(func(*job) error {
			s.swap, s.detached = swaps[i], true
			s.inbox.send(message{}) // the turn must end without a wait
			return nil
		})
	}
	var errs []error
	for _, swap := range swaps {
		errs = append(errs, e.await(ctx, swap.done, newVolumeLife(0)))
	}
	return errors.Join(errs...)
}

// trySwap carries out the swap once the device has nothing. It runs between turns: a ring locks its thread, and no job
// may outlive that lock.
func (s *shard) trySwap() {
	if s.disk.InFlight() > 0 {
		return
	}
	if f := &s.stage.file; f.memory != nil {
		op := &disk.Operation{Kind: disk.Unmap, Buffer: f.memory}
		f.memory, f.disabled, f.readyUntil = nil, true, 0
		s.start("unmap the staging file", func(j *job) { // a mapping would keep the file system busy
			s.detached = false
			j.submit(op)
			s.detached = true
			_ = j.join()
		})
		return
	}
	swap := s.swap
	if s.swap = nil; s.closing {
		s.closeDisk()
		swap.done.finish(ErrClosed)
		return
	}
	cause := s.volume.err()
	s.dropRun(cause)
	s.joins.resumeWoken()
	s.relayElsewhere()
	if err := s.disk.Close(); err != nil {
		s.logger.Warn("the disk does not close cleanly", "shard", s.number, "error", err)
	}
	s.idleWithout(cause)
	if swap.reopen == nil {
		swap.done.finish(nil)
		return
	}
	s.options.SyncEachFile = swap.reopen.SyncEachFile
	err := s.openDisk()
	if err == nil {
		s.pinAgain()
		if _, err = s.disk.Wait(nil, 0); err != nil { // before the first job, as in Engine.loop
			_ = s.disk.Close()
			s.idleWithout(cause)
		}
	}
	if err == nil {
		s.err, s.detached = nil, false
		s.counters.shardPoisoned.Store(0)
	}
	swap.done.finish(err)
}

// dropRun ends the jobs, closes the logs with cause and resets the shard's state. REQUIRES: no operation is in flight.
func (s *shard) dropRun(cause error) {
	s.abandonJobs()
	s.abandonArrivals()
	s.volume.noteEnds(s.logs.snapshot())
	logs := slices.Concat(s.logs.snapshot(), s.deleting.snapshot())
	for _, l := range logs {
		l.shut(cause)
		if open, _ := s.engine.registry.get(l.id); open == l {
			s.engine.registry.remove(l.id)
		}
	}
	s.reads.end()
	s.abandonJobs()
	for _, l := range logs {
		for w := l.writes.first; w != nil; w = w.next {
			s.commit.releaseMemory(w)
		}
		l.tail.drop(l)
	}
	s.journal.end()
	s.publishStates()
	s.dropLists()
	for _, t := range slices.Clone(s.timers.heap) {
		if _, isRead := t.target.(*readState); !isRead && t != &s.joins.timer { // reads without parts here outlast the logs
			s.timers.clear(t)
		}
	}
	s.tail.closeAllocator()
	hasty := s.reads.hasty
	s.beginRun()
	s.divideBudgets()
	s.reads.hasty = hasty
	if s.slot == 0 {
		s.volume.placement.reset()
	}
	c := &s.counters
	for _, gauge := range []*atomic.Int64{
		&c.logs, &c.filesOpen, &c.indexBytes, &c.compactedLogs, &c.uncleanable, &c.cleanBehind, &c.cleanOverdue, &c.unflushedSince, &c.device.since,
		&c.space.low, &c.journal.bytes, &c.journal.used, &c.journal.neededSince, &c.journal.fullSince,
		&c.slowdown, &c.space.reserved, &c.space.writers,
	} {
		gauge.Store(0)
	}
}

// idleWithout leaves the shard without a disk. It still takes messages, and leads reads that span other disks.
func (s *shard) idleWithout(cause error) {
	s.useDisk(noDisk{make(chan struct{}, 1)})
	s.err, s.detached = cause, true
}

// noDisk is the disk of a shard that has none. It only sleeps and wakes.
type noDisk struct{ woken chan struct{} }

func (noDisk) Submit(*disk.Operation) { panic("engine: an operation was submitted to a closed disk") }
func (noDisk) InFlight() int          { return 0 }
func (noDisk) DurableWrites() bool    { return false }
func (noDisk) Info() disk.Info        { return disk.Info{} }
func (noDisk) Close() error           { return nil }

func (d noDisk) Wake() {
	select {
	case d.woken <- struct{}{}:
	default:
	}
}

func (d noDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	if timeout < 0 {
		timeout = waitMax
	}
	if timeout > 0 {
		select {
		case <-d.woken:
		case <-time.After(timeout):
		}
	}
	return finished, nil
}
