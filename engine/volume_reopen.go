package engine

import (
	"bytes"
	"cmp"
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

// A failed disk is closed and reopened without a restart of the broker.
//
// Invariants:
//
//   - A shard drops its state only when no operation is in flight. All of its logs are then closed, and in no list.
//   - The reopened disk is recovered as at startup, and its logs are checked against the durable ends that they had before.

// ErrDiskOutdated is returned for a reopened disk that lacks what was durable on it, such as a snapshot in its place.
var ErrDiskOutdated = errors.New("engine: the disk lacks records that it had when it went offline")

// durableEnd is how much of a log a disk must have when it returns.
type durableEnd struct {
	label  string
	gen    uint64
	offset int64
}

// noteEnds keeps the ends from the last time that the disk was online.
func (v *volume) noteEnds(logs []*Log) {
	if v.life.Load().recovering.Load() != nil {
		return
	}
	for _, l := range logs {
		end := durableEnd{l.label, l.gen, l.durable}
		if l.beforeTruncation != nil {
			end = *l.beforeTruncation
		}
		if (end.offset > 0 || end.gen > 0) && l.quarantine == nil && len(l.engine.mover.undecided(l.id)) == 0 {
			v.ends.Store(l.id, end)
		}
	}
}

// checkEnd compares a recovered log with its durableEnd. A fenced log has reported its loss itself.
func (v *volume) checkEnd(l *Log) error {
	stored, _ := v.ends.Load(l.id)
	switch end, ok := stored.(durableEnd); {
	case !ok || l.quarantine != nil:
	case l.gen < end.gen:
		return fmt.Errorf("%w: %s is from before its last truncation", ErrDiskOutdated, l.label)
	case l.gen == end.gen && l.next.offset < end.offset:
		return fmt.Errorf("%w: %s ends at offset %d instead of %d", ErrDiskOutdated, l.label, l.next.offset, end.offset)
	}
	return nil
}

// checkPresent looks for the logs that have a durableEnd among those that were found.
func (v *volume) checkPresent(found []LogID) error {
	present := make(map[LogID]bool, len(found))
	for _, id := range found {
		present[id] = true
	}
	for id, end := range v.ends.Range {
		if !present[id.(LogID)] {
			return fmt.Errorf("%w: %s is missing", ErrDiskOutdated, end.(durableEnd).label)
		}
	}
	return nil
}

// ReopenDisk opens a closed disk again and recovers it from the device, as startup does. Of options it takes SyncEachFile
// and FileSystem, which a new mount may have changed. The disk stays offline, except for RecoverLog, until AdmitDisk.
// After an error it must be closed again.
//
// The caller makes sure that the directory holds the same disk, and that no cache has pages whose write-back has failed.
func (e *Engine) ReopenDisk(ctx context.Context, index int, options DiskOptions) error {
	v := e.volumes[index]
	if len(v.shards) == 0 {
		return fmt.Errorf("engine: the disk %s cannot be reopened: it has no shards", v.options.Directory)
	}
	if err := e.CloseDisk(ctx, index); err != nil {
		return err
	}
	old := v.life.Load()
	life := newVolumeLife(old.reopened + 1)
	life.recovering.Store(old.failure.Load())
	v.fileSystem.Store(e.fileSystem(options.FileSystem))
	v.life.Store(life)
	err := e.swapDisks(ctx, v, &options)
	if err == nil {
		err = e.recoverDisk(ctx, v, life)
	}
	if err != nil {
		e.failVolume(v, err)
	}
	return err
}

func (e *Engine) recoverDisk(ctx context.Context, v *volume, life *volumeLife) error {
	b := &boot{engine: e, volume: v}
	b.phases.begin(e.options.Monotonic)
	for _, id := range e.LogsOn(v.index) {
		e.registry.setUnreplayed(id, nil)
	}
	if err := e.call(ctx, v.shards[0], b.run); err != nil {
		return err
	}
	if err := errors.Join(e.callEach(ctx, v.shards, func(j *job, s *shard) error { return s.begin(j, b) })...); err != nil {
		return err
	}
	if err := v.checkPresent(b.logs); err != nil {
		return err
	}
	if err := e.resolveMovesAgain(ctx, b); err != nil {
		return err
	}
	for _, name := range b.moves {
		if l, open := e.registry.get(name.LogID); open && l.DiskErr() == nil {
			err := e.onLog(ctx, l.id, func(j *job, l *Log) error { return j.shard.settleLeftovers(l) })
			if errors.Is(err, ErrDuplicateLog) {
				return err
			}
		}
	}
	life.found = slices.Clone(b.logs)
	if life.remembered = b.remembered(); !slices.ContainsFunc(e.volumes, func(other *volume) bool { return other != v && !other.listed.Load() }) {
		e.assignRemembered(b)
	}
	return nil
}

// resolveMovesAgain is resolveMoves for a reopened disk, and assigns its logs to it. The other disks take part with what is
// known of them. The leftovers stay in mover.unresolved meanwhile, so a log is never opened or created before it is decided.
func (e *Engine) resolveMovesAgain(ctx context.Context, b *boot) error {
	q := &e.mover
	if err := e.beginResolving(ctx, b.volume); err != nil {
		return err
	}
	defer q.resolving.Store(false)
	e.replaceGuesses(b)
	for _, id := range b.logs {
		// The assignment of an undecided log is a guess, and b may have found the result of a promotion that seemed to fail.
		if other, assigned := e.assigned.of(id); assigned && !e.assigned.holds(id, b.volume) && len(q.undecided(id)) == 0 {
			return fmt.Errorf("%w: %s is in %s and in %s", ErrDuplicateLog, id, other.options.Directory, b.volume.options.Directory)
		}
	}
	boots := make([]*boot, len(e.volumes))
	for i, v := range e.volumes {
		boots[i] = &boot{volume: v}
	}
	boots[b.volume.index] = b
	var reviewed []leftover
	undecided := make(map[LogID]bool)
	for _, x := range q.leftoversFor(b) {
		undecided[x.name.LogID] = undecided[x.name.LogID] || !x.beside
		if other := boots[x.volume.index]; other == b {
			reviewed = append(reviewed, x)
		} else if !x.beside && !x.guessed && x.volume.err() == nil {
			reviewed, other.moves, other.merged = append(reviewed, x), append(other.moves, x.name), append(other.merged, x.entry)
		}
	}
	for _, name := range b.moves {
		if v, ok := e.assigned.of(name.LogID); ok && v != b.volume && !undecided[name.LogID] {
			boots[v.index].logs = append(boots[v.index].logs, name.LogID)
		}
	}
	rest := e.resolveMoves(ctx, boots)
	live := make(map[LogID]bool)
	for _, other := range boots {
		for _, id := range other.logs {
			if live[id] = true; undecided[id] || other == b && !e.assigned.holds(id, b.volume) { // it may have been promoted
				e.assigned.put(id, other.volume)
			}
		}
	}
	q.replaceLeftovers(b.volume, reviewed, rest, live)
	return nil
}

// beginResolving waits until the recovered disk v holds mover.resolving. It fails the disks that exceed Options.DiskTimeout
// meanwhile: the holder may wait for one, and handleStall does not count v as a disk that responds.
func (e *Engine) beginResolving(ctx context.Context, v *volume) error {
	for !e.mover.resolving.CompareAndSwap(false, true) { // not a mutex, which would block a Stepper
		for _, other := range e.volumes {
			if stalled := other.pending(e.options.Monotonic()); e.options.DiskTimeout > 0 && stalled >= e.options.DiskTimeout {
				e.failVolume(other, errNoResponse(stalled))
			}
		}
		if err := cmp.Or(v.life.Load().err(), e.pause(ctx, movePoll)); err != nil {
			return err
		}
	}
	return nil
}

// isStandIn reports whether b only has what resolveMovesAgain knows of a disk that is not being recovered.
func (b *boot) isStandIn() bool { return b.engine == nil }

// leftoversFor returns all leftovers of the logs that have or had a directory on b's disk.
func (q *mover) leftoversFor(b *boot) (found []leftover) {
	here := make(map[LogID]bool, len(b.logs))
	for _, id := range b.logs {
		here[id] = true
	}
	for _, name := range b.moves {
		here[name.LogID] = true
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for id, all := range q.unresolved {
		if here[id] || slices.ContainsFunc(all, func(x leftover) bool { return x.volume == b.volume }) {
			found = append(found, all...)
		}
	}
	return found
}

// replaceLeftovers enters the outcome of the reopening of v in one step. Of the reviewed leftovers only rest remains,
// and the live logs have their own directories.
func (q *mover) replaceLeftovers(v *volume, reviewed, rest []leftover, live map[LogID]bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.unresolved == nil {
		q.unresolved = make(map[LogID][]leftover)
	}
	for id, all := range q.unresolved {
		if slices.ContainsFunc(all, leftover.isGuessedSource) {
			continue
		}
		all = slices.DeleteFunc(all, func(x leftover) bool {
			return slices.Contains(reviewed, x) && (x.volume == v || !slices.ContainsFunc(rest, x.sameDirectory))
		})
		for i := range all {
			all[i].beside = all[i].beside || live[id]
		}
		if q.unresolved[id] = all; len(all) == 0 {
			delete(q.unresolved, id)
		}
	}
	for _, x := range rest {
		if x.volume == v {
			q.unresolved[x.name.LogID] = append(q.unresolved[x.name.LogID], x)
		}
	}
}

func (x leftover) sameDirectory(y leftover) bool { return x.volume == y.volume && x.path == y.path }

// RecoverLog is Open for a log on a disk between ReopenDisk and AdmitDisk. Its Log.DiskErr is set until then.
// After an ErrDiskOutdated the disk must not be admitted. After any other error, Open makes that check later.
func (e *Engine) RecoverLog(ctx context.Context, index int, spec LogSpec) (LogStatus, error) {
	v := e.volumes[index]
	if err := errors.Join(e.unavailable(spec), e.assigned.duplicate(spec.ID)); err != nil {
		return LogStatus{}, err
	}
	slot, _ := v.placement.of(spec.ID)
	var status LogStatus
	err := e.call(ctx, v.shards[slot], func(j *job) error {
		l, err := j.shard.openLog(j, spec, false)
		if err != nil {
			return err
		}
		status = l.status()
		return nil
	})
	if err != nil {
		return LogStatus{}, err
	}
	return status, nil
}

// AdmitDisk brings a reopened disk online. The error is why it has failed again.
func (e *Engine) AdmitDisk(index int) error {
	v := e.volumes[index]
	life := v.life.Load()
	if err := life.err(); err != nil {
		return err
	}
	present := make(map[LogID]bool)
	for _, id := range life.remembered {
		present[id] = true
	}
	for _, id := range life.found {
		present[id] = true
		if _, open := e.registry.get(id); !open {
			e.registry.addUnknown(id)
		} else {
			v.ends.Delete(id)
		}
	}
	for _, id := range e.LogsOn(index) {
		if !present[id] && len(e.mover.undecided(id)) == 0 && e.assigned.holds(id, v) {
			e.assigned.forget(id, v)
			e.registry.dropUnknown(id)
		}
	}
	life.found, life.remembered = nil, nil
	v.listed.Store(true)
	life.recovering.Store(nil)
	return v.err()
}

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

// LogEnd is how much of a log was durable when its disk went offline.
type LogEnd struct {
	// Generation rises with each truncation.
	Generation uint64
	Offset     int64
}

// ExpectedEnds returns the ends of a disk's logs that have not been served since it was closed.
func (e *Engine) ExpectedEnds(index int) map[LogID]LogEnd {
	ends := make(map[LogID]LogEnd)
	for id, stored := range e.volumes[index].ends.Range {
		end := stored.(durableEnd)
		ends[id.(LogID)] = LogEnd{end.gen, end.offset}
	}
	return ends
}

// ExpectEnd restores an entry of ExpectedEnds after a restart, before the log is opened.
func (e *Engine) ExpectEnd(index int, id LogID, end LogEnd) {
	e.volumes[index].ends.Store(id, durableEnd{id.String(), end.Generation, end.Offset})
}

// OutdatedLog returns an ErrDiskOutdated if a log has failed to open with one since the disk came online.
func (e *Engine) OutdatedLog(index int) error {
	if err := e.volumes[index].life.Load().outdated.Load(); err != nil {
		return *err
	}
	return nil
}
