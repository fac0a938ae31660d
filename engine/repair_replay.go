package engine

import (
	"cmp"
	"slices"
)

// A replica that was restored over a quarantined range lacks the producers and transactions in it. After a repair the log
// is replayed into a second replica while appends go on. They wait only for the last batches, and the replica then
// takes the second one's state.

const (
	// replayStepBytes is how much is replayed between two checks whether the repair must stop.
	replayStepBytes = 16 << 20
	// replayHeldBytes is how much may be left for the time when appends wait.
	replayHeldBytes = 1 << 20
	// replayRoundsMax bounds the attempts to get that close to the end of a busy log.
	replayRoundsMax = 16
)

// forkedReplay is a replay into a fork that has reached the offset next.
type forkedReplay struct {
	recovery
	replica           Replica
	next, missedBelow int64
}

// expose must be called before quarantined batches from offset on become readable.
func (l *Log) expose(offset int64) {
	if x := &l.repair; l.incomplete() && offset < l.side.missedBelow && (!x.stale || offset < x.staleFrom) {
		x.stale, x.staleFrom = true, offset
		l.publish()
	}
}

// replayAhead replays most of the log into a fork. It returns nil if that is not needed or was not possible.
func (r *repair) replayAhead() *forkedReplay {
	l, j := r.log, r.job
	if !l.repair.stale {
		return nil
	}
	x := &forkedReplay{recovery: recovery{log: l}, replica: l.replica.Fork(), next: -1}
	for _, offset := range slices.Backward(slices.Clone(l.side.snapshots)) {
		if !x.outdated(offset) && l.restoreTo(j, x.replica, offset) {
			x.next = offset
			break
		}
	}
	if x.next < 0 {
		if x.next = l.segments[0].BaseOffset; x.replica.Restore(nil) != nil {
			return nil
		}
	}
	for range replayRoundsMax {
		if r.stopped() != nil || l.waitFlushed(j, l.next.offset) != nil {
			return nil
		}
		var bytes int64
		for end := l.completed.offset; x.next < end; {
			n, err := x.step(j)
			if bytes += n; err != nil || r.stopped() != nil {
				return nil
			}
		}
		if bytes <= replayHeldBytes {
			break
		}
	}
	return x
}

// step replays a part of one segment, and returns about how many bytes that were. REQUIRES: next is below Log.completed.
func (x *forkedReplay) step(j *job) (bytes int64, err error) {
	l := x.log
	if x.outdated(x.next) {
		return 0, errCleanStopped // retention was quicker
	}
	f := l.segmentOf(x.next)
	err = j.within(l.viewOf(f), func() (err error) {
		bytes, err = x.stepIn(j, f)
		return err
	})
	return bytes, err
}

// stepIn is step within a view of f, the segment that holds next.
func (x *forkedReplay) stepIn(j *job, f *segmentFile) (bytes int64, err error) {
	l := x.log
	end := f.end()
	if f == l.completed.segment {
		end = l.completed
	}
	if !f.absent {
		index, err := l.indexOf(j, f)
		if err != nil {
			return 0, err
		}
		from, _ := index.Find(x.next)
		if position, offset, ok := index.Behind(from + replayStepBytes); ok && position < end.position {
			end = mark{position: position, offset: offset}
		}
		bytes = end.position - from
	}
	err = x.replaySegment(j, f, x.next, end.position, x.replica, func(to int64) {
		x.missedBelow = max(x.missedBelow, to)
		x.replica.Missed()
	})
	x.next = end.offset
	return bytes, err
}

// finishReplay gives the replica the state of the whole log, if it had missed batches that are readable now.
func (r *repair) finishReplay(x *forkedReplay) error {
	l, j := r.log, r.job
	if !l.repair.stale {
		return nil
	}
	if err := l.awaitTruncation(j); err != nil || l.usable() != nil || j.shard.closing {
		return cmp.Or(err, l.usable(), ErrClosed)
	}
	err := l.holdAppends(j, l.next.offset, func() error {
		return l.quiesced(j, func() error {
			if x == nil || r.view.changed() || x.outdated(x.next) {
				return (&recovery{log: l, snapshots: l.side.snapshots}).replay(j)
			}
			for x.next < l.next.offset {
				if _, err := x.step(j); err != nil {
					return err
				}
			}
			l.replica.Adopt(x.replica)
			l.side.missedBelow = x.missedBelow
			return nil
		})
	})
	if err != nil {
		return err
	}
	l.repair.stale = false
	l.publish()
	j.shard.reads.wake(l)
	if !l.side.saving {
		l.startSave()
	}
	return nil
}
