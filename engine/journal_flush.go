package engine

import (
	"fmt"
	"math"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
)

// On ext4 and XFS, a frame of up to 32 KiB is committed by one RWF_DSYNC write if all earlier frames are durable.
// ringlog_engine_journal_flush_seconds then includes the write. Large frames are written as parallel 256 KiB pieces.

// flushBy is until when an entry of the log is to be flushed: at once, but of a
// relaxed log when flush.messages and flush.ms say so, or somebody waits for it.
func (l *Log) flushBy() time.Duration {
	s := l.shard
	if !l.config.relaxed() || l.lazy.wanted || l.next.offset-l.durable >= l.config.FlushMessages {
		return s.now
	}
	if l.config.FlushMillis > 0 {
		return s.now + time.Duration(l.config.FlushMillis)*time.Millisecond
	}
	return s.now + plan.RelaxedFlushAge
}

// flushNow sees that what is written is flushed: somebody waits for more than the
// log's configuration asks for.
func (q *commitJournal) flushNow() { q.flushBy = 0 }

// expire only makes the shard turn: a flush is due.
func (q *commitJournal) expire(*shard) {}

// startJournalFlush flushes what is written, if no flush is in flight and one is due. It
// covers the frames whose write, and that of all before them, had completed (rule 2).
func (s *shard) startJournalFlush() {
	q := &s.journal
	if q.flushing || q.writtenTo <= q.flushedTo || s.err != nil {
		return
	}
	if q.flushBy > s.now {
		if q.flushTimer.index == 0 || q.flushTimer.at > q.flushBy {
			s.timers.set(&q.flushTimer, q.flushBy, q)
		}
		return
	}
	s.timers.clear(&q.flushTimer)
	q.flushing, q.flushCovers, q.flushStarted = true, q.writtenTo, s.now
	if s.faults.flushCoversInFlight {
		q.flushCovers = q.sequence - 1
	}
	q.flush = disk.Operation{Kind: disk.Flush, File: q.file, Owner: q}
	s.submit(&q.flush)
}

// flushed takes a flush of the journal that the disk has finished.
func (q *commitJournal) flushed() {
	s := q.shard
	took := s.now - q.flushStarted
	q.flushing = false
	s.counters.commits.Add(1)
	s.counters.commitNanos.Add(int64(took))
	s.counters.commitTimes.count(took)
	if err := q.flush.Err; err != nil {
		s.poison(fmt.Errorf("cannot fsync the commit journal: %w", err))
		return
	}
	q.flushedTo = max(q.flushedTo, q.flushCovers)
	for q.first != nil && q.first.sequence <= q.flushCovers && q.first.written {
		f := q.first
		if q.first = f.next; q.first == nil {
			q.last = nil
		}
		for i := range f.entries {
			e := &f.entries[i]
			e.log.entryDurable(e)
		}
		q.release(f)
	}
	q.flushBy = math.MaxInt64
	for f := q.first; f != nil; f = f.next {
		q.flushBy = min(q.flushBy, f.flushBy)
	}
}

// durableWriteMax is the largest frame that is committed by a single write. Larger frames
// gain more from overlapping the next frame's write with their fsync.
const durableWriteMax = 32 << 10

// combineFlush makes the write of f its flush too, which saves a round trip through the shard.
// Such a write covers only itself, so all earlier frames must be durable.
func (q *commitJournal) combineFlush(f *frame) {
	op, now := &f.ops[0].op, q.shard.now
	if q.durableWrites && q.first == f && f.flushBy <= now && len(f.ops) == 1 && len(op.Buffer) <= durableWriteMax {
		op.Flags = disk.Durable
		q.flushing, q.flushCovers, q.flushStarted = true, f.sequence, now
	}
}
