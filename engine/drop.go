package engine

import "ringlog/record"

// drop takes the segments from the i-th on out of the log.
func (r *recovery) drop(j *job, i int, end mark) error {
	l := r.log
	if r.logReplay != nil {
		r.logReplay.resolve(l.gen, end.offset)
	}
	gone := l.segments[i:]
	stay := r.hasCheckpoint && r.checkpoint.Durable > end.offset || r.logReplay != nil && (r.logReplay.highest > end.offset || r.logReplay.problem != nil)
	if !stay {
		err := r.keepTail(j, end, end.segment.prepared, gone)
		if stay = r.postponesTail(err); err != nil && !stay {
			return err
		}
	}
	if stay {
		l.setEnd(end) // it will be fenced, or opening drops them: touch nothing
		l.active = end.segment
		l.segments = l.segments[:i]
		return nil
	}
	r.sayDropped(j, end, gone[len(gone)-1])
	l.segments = l.segments[:i:i]
	l.active = end.segment
	l.setEnd(end)
	r.dropped = true
	if r.logReplay != nil { // it has learned none, and the checkpoint says up to where the manifest has them all
		l.epochs = nil
		l.takeEpochs(r.epochs, end.offset)
	}
	if err := r.replaceManifest(j); err != nil {
		return err
	}
	for _, f := range gone {
		if err := l.removeSegment(j, f); err != nil {
			return err
		}
	}
	return l.syncDirectory(j)
}

// sayDropped says which offsets a log loses with the segments behind a place where it ends. After a power cut they are of
// records that nobody was told of; behind damage that looks the same they may be others.
func (r *recovery) sayDropped(j *job, end mark, last *segmentFile) {
	to := last.BaseOffset
	var w walker
	_, _, err := w.walk(j, last, 0, last.prepared, func(batch record.Batch, _ int64) bool {
		if batch.BaseOffset() != to {
			return false
		}
		to = batch.LastOffset() + 1
		return true
	})
	if err == nil { // else it says what was seen
		w.release()
	}
	r.log.shard.logger.Warn("log truncated, with all later segments, at an incomplete batch left by power loss",
		"log", r.log.label, "file", end.segment.path(), "from", end.offset, "to", to-1, "error", r.whyStopped())
}
