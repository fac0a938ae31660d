package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
)

// Quarantined ranges are repaired in three steps, of which the engine does the first and the last:
//
//	Narrow: find the corrupt batches ─▶ the caller finds copies ─▶ Patch: write them in place, or rewrite the segment
//
// Both work on sealed segments only, so they share no file with appends or the journal. They exclude compaction, and
// give way to a truncation, a move or a shutdown.

// ErrRepairInterrupted is returned by Narrow and Patch if another operation on the log had priority.
var ErrRepairInterrupted = errors.New("engine: repair interrupted by another operation on the log")

// logRepair is the state of a log's repair.
type logRepair struct {
	lock jobLock
	// While stale is set, batches from staleFrom on are readable that the replica has not been shown. They may belong to
	// aborted transactions, so the last stable offset stays below them.
	stale     bool
	staleFrom int64
}

// repair is one call of Narrow or Patch. It uses the files, the pacing and the swap of a compaction pass.
type repair struct {
	cleanPass
	ctx context.Context // canceled when the repair must stop
}

// repairLog runs work as the only job that changes the log's sealed segments.
func repairLog[T any](ctx context.Context, e *Engine, id LogID, work func(*repair) (T, error)) (T, error) {
	return askLog(ctx, e, id, func(j *job, l *Log) (result T, err error) {
		s := j.shard
		if err := l.repair.lock.lock(j); err != nil {
			return result, err
		}
		defer l.repair.lock.unlock(s)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		context.AfterFunc(ctx, func() { s.inbox.send(message{}) })
		r := &repair{cleanPass{log: l, job: j, view: l.view()}, ctx}
		r.mayNotRepair = func() error {
			if ctx.Err() != nil || l.moving() || s.closing || l.usable() != nil || !s.owns(l) {
				return errCleanStopped
			}
			return nil
		}
		watching := true
		s.start("watch the repair of "+l.label, func(w *job) { // ends a Fetch that is under way
			_ = w.until(func() bool { return !watching || r.stopped() != nil })
			cancel()
		})
		if err = j.until(func() bool { return !l.held(holdRewrite) }); err == nil {
			err = r.stopped()
		}
		var fork *forkedReplay
		if err == nil {
			l.hold(holdRewrite) // a truncation waits for this
			result, err = work(r)
			fork = r.replayAhead()
			l.release(holdRewrite)
			if len(l.corruptRanges) == 0 {
				l.cleaning.retryAt = 0
			}
		}
		watching = false
		if isPreempted(err) {
			err = cmp.Or(l.usable(), fmt.Errorf("%w: %s", ErrRepairInterrupted, l.label))
		}
		err = cmp.Or(r.finishReplay(fork), err)
		l.publishState()
		return result, err
	})
}

// corruptRangesOf returns the quarantined ranges of f in ascending order.
func (l *Log) corruptRangesOf(f *segmentFile) []corruptRange {
	found := slices.DeleteFunc(slices.Clone(l.corruptRanges), func(d corruptRange) bool { return d.file != f })
	slices.SortFunc(found, func(a, b corruptRange) int { return cmp.Compare(a.from.offset, b.from.offset) })
	return found
}

// corruptSegments returns the segments that have quarantined ranges, in ascending order.
func (l *Log) corruptSegments() []*segmentFile {
	return slices.DeleteFunc(slices.Clone(l.segments), func(f *segmentFile) bool {
		return !slices.ContainsFunc(l.corruptRanges, func(d corruptRange) bool { return d.file == f })
	})
}

// seal rolls f if it is active, and waits until it is sealed and no frontier points into it.
func (r *repair) seal(f *segmentFile) error {
	l, j := r.log, r.job
	for {
		l.enterActive()
		if err := r.check(f); err != nil || f.Sealed && l.flushed.segment.BaseOffset > f.BaseOffset {
			return err
		}
		if f == l.active {
			if err := r.locked(func() error { return l.rollByTime(j) }); err != nil {
				return err
			}
		}
		if err := l.waitFlushed(j, l.next.offset); err != nil {
			return err
		}
		l.flushMoved()
		if err := j.until(func() bool {
			l.enterActive()
			return r.check(f) != nil || f == l.active || f.Sealed && (l.flushed.segment != f || l.flushed.offset < l.next.offset)
		}); err != nil {
			return err
		}
	}
}

// check says why the work on f must end, or returns nil. It is called between steps, and after waits outside of a view.
func (r *repair) check(f *segmentFile) error {
	if r.log.viewOf(f).overtaken() {
		return errOvertaken
	}
	return r.stopped()
}

// locked runs change under metaLock.
func (r *repair) locked(change func() error) error {
	if err := r.log.metaLock.lock(r.job); err != nil {
		return err
	}
	defer r.log.metaLock.unlock(r.job.shard)
	if err := r.stopped(); err != nil {
		return err
	}
	return change()
}

// saveManifest makes the log's state durable. A failure other than a shortage poisons the log.
func (r *repair) saveManifest() error {
	return r.locked(func() error {
		err := r.log.writeManifest(r.job)
		if err != nil && !isShortage(err) && !isClosed(err) {
			r.log.fail(err)
		}
		return err
	})
}

// ReplicaState is the side state of a log's replica, with the offsets that the log had at that moment.
type ReplicaState struct {
	OffsetRange
	Snapshot []byte
	// Complete says that the replica has seen every batch, even those that are quarantined now.
	Complete bool
	// Transactional is false if it has seen no transaction and has no batches from another cluster.
	Transactional bool
}

// ReplicaState is ReplicaSnapshot with what is needed to judge the snapshot.
func (e *Engine) ReplicaState(ctx context.Context, id LogID) (ReplicaState, error) {
	var captured capturedState
	state, err := askLog(ctx, e, id, func(j *job, l *Log) (ReplicaState, error) {
		err := l.awaitTruncation(j)
		mirrored := l.config.MirroredBelow > 0
		captured = l.captureState()
		return ReplicaState{OffsetRange{l.start, l.next.offset}, nil, !l.incomplete(),
			mirrored || l.published.transactions.Load() != nil}, err
	})
	if err == nil {
		state.Snapshot = captured.encode()
	}
	return state, err
}
