package engine

// A stream has one read in flight, because each begins where the batches of the last one end. On a slow device that is far
// less than the scheduler's window, so scouts read the following megabytes in parallel. A scout is a stream without a
// consumer: it begins at an index entry, reads once, and leaves its batches in the cold cache, where the stream finds them.
// Scouts count against the read-ahead budget while they read, and afterwards their memory can be evicted.

// sendScouts makes sure that the scheduler's depth after the stream's own next read is cached or being read.
func (q *streams) sendScouts(s *stream) {
	shard, l := q.readers.shard, s.log
	depth := shard.queue.policy.TransferDepth(s.class)
	caches := shard.engine.tailUsers(shard.options.Cold) == 0
	if depth == 0 || !s.sequential || !caches || q.crowded() || s.ahead.position == unlocated {
		return
	}
	at := l.nextSegmentAtEnd(s.ahead)
	first := at
	for left := min(depth+coldBytesMax, q.limit(forStream)/int64(q.count)); left > 0; {
		if at.offset >= l.coldEnd() || at.position >= at.segment.Bytes {
			return
		}
		next, covered := q.coveredUntil(s, at)
		if !covered && at != first && !q.startScout(s, at, depth) {
			return
		}
		if next.position <= at.position {
			return
		}
		left -= next.position - at.position
		at = l.nextSegmentAtEnd(next)
	}
}

// coveredUntil reports whether the batch at a mark is cached or being scouted. It returns where the read after that one, or
// else after a new one from the mark, begins. That is not after the mark if it is unknown.
func (q *streams) coveredUntil(s *stream, at mark) (next mark, covered bool) {
	cold := &q.readers.cold
	if x := cold.cache.find(s.log, at.offset); x != nil {
		if x.file != at.segment {
			return at, true
		}
		return mark{segment: x.file, position: x.start + x.end, offset: x.next}, true
	}
	for _, w := range cold.workers {
		from := w.scout.ahead
		if from.segment != at.segment || from.position > at.position {
			continue
		}
		if end := w.scout.scoutedUntil(from); at.position < end.position || from.position == at.position {
			return end, true
		}
	}
	return s.scoutedUntil(at), false
}

// scoutedUntil returns the last known batch boundary within a read from a mark.
func (s *stream) scoutedUntil(from mark) mark {
	f := from.segment
	end := s.aheadEnd(f, from.position)
	switch x := f.index; {
	case end >= f.Bytes:
		return mark{segment: f, position: f.Bytes, offset: f.NextOffset}
	case x == nil:
		return from
	default:
		_, offset, found := x.Behind(end)
		if !found {
			offset = f.NextOffset
		}
		position, offset := x.Find(offset - 1)
		return mark{segment: f, position: position, offset: offset}
	}
}

// startScout reports false if the device, the budget or the workers have no room for a scout.
func (q *streams) startScout(s *stream, at mark, depth int64) bool {
	if q.loading > depth || q.loaders == aheadWorkersMax || q.held+q.loading+coldBytesMax > q.limit(forStream) {
		return false
	}
	w := q.readers.freeWorker()
	if w == nil {
		return false
	}
	w.scout = stream{
		log: s.log, view: s.view, place: at, ahead: at, fetchBytes: s.fetchBytes, batchBytes: s.batchBytes, class: s.class,
		scout: true, sequential: true, reading: true, urgency: forStream, reserved: coldBytesMax,
	}
	w.stream = &w.scout
	q.loaders++
	q.loading += w.scout.reserved
	q.readers.shard.wakeJob(w.job)
	return true
}

// endScout leaves what the worker's scout has read to the cache alone.
func (w *coldWorker) endScout() {
	if w.scout.count > 0 {
		w.readers.cold.streams.release(&w.scout, 0)
	}
	w.scout = stream{}
}
