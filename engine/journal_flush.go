package engine

import (
	"fmt"
	"math"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
)

// A frame becomes durable in one of two ways. On ext4 and XFS, a frame that is due is written with RWF_DSYNC if it is small or
// commits are quick (scheduler.Journal.CombinesFlush). That covers only this write, and
// ringlog_engine_journal_flush_seconds then includes the write. Any other frame needs an fsync
// that starts after its write has completed. Frames get there in any order, but replay ends at the first missing one, so
// a frame is acknowledged, and named in Flushed, only when all earlier frames are durable too.

// flushBy is until when an entry of the log is to be flushed: at once, but of a
// relaxed log when flush.messages and flush.ms say so, or somebody waits for it.
func (l *Log) flushBy() time.Duration {
	s := l.shard
	if !l.config.relaxed() || l.lazy.wanted || l.next.offset-l.durable >= l.config.FlushMessages {
		return s.now
	}
	if l.config.FlushMillis > 0 {
		return l.stagedSince() + time.Duration(l.config.FlushMillis)*time.Millisecond
	}
	return s.now + plan.RelaxedFlushAge
}

// flushNow sees that what is written is flushed: somebody waits for more than the
// log's configuration asks for.
func (q *commitJournal) flushNow() {
	if q.last != nil {
		q.flushBy, q.last.flushBy = 0, 0
	}
}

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
	if s.faults.flushCoversInFlight.on() {
		q.flushCovers = q.sequence - 1
	}
	q.flush = disk.Operation{Kind: disk.Flush, File: q.file, Owner: q}
	s.submit(&q.flush)
}

// flushed takes a flush of the journal that the disk has finished.
func (q *commitJournal) flushed() {
	s := q.shard
	took := s.since(q.flushStarted)
	q.flushing = false
	q.countCommit(took)
	s.queue.policy.Flushed(took)
	if err := q.flush.Err; err != nil {
		s.poison(fmt.Errorf("cannot fsync the commit journal: %w", err))
		return
	}
	for f := q.first; f != nil && f.sequence <= q.flushCovers; f = f.next {
		f.durable = true
	}
	q.acknowledge()
}

// wroteDurably takes a frame that its own write has made durable.
func (q *commitJournal) wroteDurably(f *frame) {
	s := q.shard
	f.durable = true
	q.countCommit(s.since(f.measured.At))
	for earlier := q.first; s.faults.durableCoversEarlier.on() && earlier != f; earlier = earlier.next {
		earlier.durable = true
	}
	if s.faults.acknowledgeOutOfOrder.on() {
		for i := range f.entries {
			f.entries[i].log.entryDurable(&f.entries[i])
		}
		f.entries = f.entries[:0]
	}
	q.acknowledge()
}

func (q *commitJournal) countCommit(took time.Duration) {
	c := &q.shard.counters
	c.commits.Add(1)
	c.commitNanos.Add(int64(took))
	c.commitTimes.count(took)
}

// acknowledge releases the durable frames that no other frame precedes.
func (q *commitJournal) acknowledge() {
	for q.first != nil && q.first.durable && q.first.written {
		f := q.first
		q.flushedTo = f.sequence
		if awaited := f.flushBy <= f.measured.At; awaited {
			q.shard.queue.policy.Committed(q.shard.since(f.measured.At))
		}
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

func (q *commitJournal) inFlight() scheduler.Journal {
	return scheduler.Journal{Writing: q.writing, Flushing: q.flushing, Unsynced: q.lastPlain > q.flushedTo, QuickCommits: q.shard.queue.policy.QuickCommits()}
}

// combineFlush makes the write of f durable by itself if the policy wants that, and reports whether it did.
func (q *commitJournal) combineFlush(f *frame, bytes int64) bool {
	s := q.shard
	if !q.durableWrites || f.flushBy > s.now || !q.inFlight().CombinesFlush(bytes) {
		if f.flushBy <= s.now {
			q.lastPlain = f.sequence
		}
		return false
	}
	flags := disk.Durable
	var pending time.Duration
	if oldest := q.first; oldest != nil && oldest.measured.Durable && !oldest.written {
		pending = s.since(oldest.measured.At)
	}
	if s.queue.policy.RisksBlocking(pending) {
		flags |= disk.MayBlock
	}
	for i := range f.ops {
		f.ops[i].op.Flags = flags
	}
	return true
}
