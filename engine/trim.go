package engine

import (
	"sort"
	"time"

	"ringlog/engine/plan"
	"ringlog/internal/base/stages"
)

// Between trims, write-back goes in pieces of 32 to 256 KiB per log. It starts at once if the journal has at least 1
// MiB per log, and otherwise at 10% usage.
//
// A deleted log keeps its entries until the deletion is durable, and its LOGID.deleted directory stays until they are
// trimmed. Replay discards entries only with that proof.

const (
	// trimRetry is how long a trim that failed waits before the next one.
	trimRetry = time.Second
	// trimRepeat is how often it is said again that trims fail.
	trimRepeat = time.Minute
)

// trimmer makes room in the journal (rule 8): it sees that segments have what the
// oldest frames hold, flushes them all at once, records that in the checkpoint, and only
// then lets the space be used again.
//
//	bytes due ─▶ written back (paced) ─▶ one syncfs ─▶ checkpoint ─▶ from rises
type trimmer struct {
	running  bool
	notUntil time.Duration // after a failure
	sayFrom  time.Duration // when a failure may be said again
	age      timer
	logs     logList // that the running trim waits for
}

// expire only makes the shard turn: the oldest frame is old now.
func (t *trimmer) expire(*shard) {}

// expectAge sees that the shard wakes up when the oldest frame gets old.
func (t *trimmer) expectAge(s *shard) {
	if t.age.index == 0 && len(s.journal.live) > 0 {
		s.timers.set(&t.age, max(s.journal.live[0].at+plan.TrimAge, s.now+trimRetry), t)
	}
}

// startTrim starts a trim when one is due.
func (s *shard) startTrim() {
	q := &s.journal
	t := &q.trim
	if !q.enabled() || t.running || s.err != nil || s.closed || s.ending || s.now < t.notUntil {
		return
	}
	if bytes := q.ring().Trim(); bytes > 0 {
		s.trimTo(q.from + uint64(bytes))
	}
}

// trimTo starts the job that makes everything below a position superfluous.
func (s *shard) trimTo(position uint64) {
	q := &s.journal
	q.trim.running = true
	s.start("trim the journal", func(j *job) {
		s.activity.Begin(stages.Trim, s.now) // its write-back and fsync are not operations of the job
		defer func() { s.activity.End(stages.Trim, s.now) }()
		err := q.runTrim(j, position)
		q.trim.running = false
		if err != nil && !isClosed(err) && s.err == nil {
			q.trim.notUntil = s.now + trimRetry
			s.timers.set(&q.trim.age, q.trim.notUntil, &q.trim)
			if s.now >= q.trim.sayFrom {
				q.trim.sayFrom = s.now + trimRepeat
				s.logger.Error("no space to trim the journal: appends are rejected once it is full", "shard", s.number, "error", err)
			}
			s.shortOf(err)
			return
		}
		q.trim.expectAge(s)
	})
}

// shortOf takes that a lack of space keeps the journal from being trimmed: whoever waits for
// that is refused, and may try again, until a checkpoint is written.
func (s *shard) shortOf(err error) {
	if isShortage(err) {
		s.short = err
		s.tail.released = true // those that starve hear of it
	}
}

func (q *commitJournal) runTrim(j *job, position uint64) error {
	s := q.shard
	began := s.now
	if s.short != nil {
		// What is written back may wait for the checkpoint that found no space.
		if err := s.checkpointer.checkpointNow(j); err != nil {
			return err
		}
	}
	i := sort.Search(len(q.live), func(i int) bool { return q.live[i].position >= position })
	below := q.liveFrom + uint64(i)
	logs := &q.trim.logs
	defer logs.clear()
	for l := range s.logs.all {
		if l.entries.count > 0 && l.entries.front().sequence < below {
			logs.push(l)
			q.pace.demand(l, l.journaled.offset)
		}
	}
	for l := range logs.all {
		err := j.until(func() bool {
			done := !s.holds(l) || l.completed.offset >= l.back.due || l.usable() != nil
			return done || s.err != nil || s.short != nil
		})
		if err != nil {
			return err
		}
	}
	if s.short != nil {
		return s.short
	}
	for l := range logs.all {
		if l.failed != nil && !l.closed() && s.err == nil {
			// What is read back has to be there first.
			err := j.until(func() bool {
				q.flushNow() // nothing else may ask for the fsync of a relaxed log's frames
				return !l.held(holdFrame) || s.err != nil
			})
			if err != nil {
				return err
			}
			if s.err != nil {
				break
			}
			if s.faults.forgetSpill.on() {
				l.entries = deque[entryMark]{}
			} else if err := q.spill(j, l); err != nil {
				return err
			}
		}
	}
	if s.err != nil {
		return s.err
	}
	if s.faults.trimBeforeSync.on() {
		for l := range logs.all {
			l.flushedTo(l.completed)
		}
	} else if err := s.syncEverything(j); err != nil {
		return err
	}
	if err := s.checkpointer.checkpointNow(j); err != nil {
		return err
	}
	s.counters.trims.Add(1)
	s.counters.trimNanos.Add(int64(s.now - began))
	return nil
}

// oldest is the sequence of the oldest frame that some log needs, or of the next
// frame when none does.
func (q *commitJournal) oldest() uint64 {
	oldest := q.sequence
	for _, logs := range [...]*logList{&q.shard.logs, &q.shard.deleting} {
		for l := range logs.all {
			if l.entries.count > 0 {
				oldest = min(oldest, l.entries.front().sequence)
			}
		}
	}
	return oldest
}

// oldestUnwritten is oldest with the segments' writes in the place of their flushes: the
// rule that is broken for a test.
func (q *commitJournal) oldestUnwritten() uint64 {
	oldest := q.sequence
	for l := range q.shard.logs.all {
		for i := range l.entries.count {
			if e := l.entries.at(i); e.end > l.completed.offset {
				oldest = min(oldest, e.sequence)
				break
			}
		}
	}
	return oldest
}

// positionOf is where the frame of a sequence lies.
func (q *commitJournal) positionOf(sequence uint64) uint64 {
	if sequence >= q.sequence {
		return q.head
	}
	return q.live[sequence-q.liveFrom].position
}

// releaseTo gives the space below a frame back to the ring. REQUIRES: the checkpoint on
// disk says that nothing below it is needed.
func (q *commitJournal) releaseTo(sequence uint64) {
	if sequence <= q.liveFrom {
		return
	}
	q.from = q.positionOf(sequence)
	left := copy(q.live, q.live[sequence-q.liveFrom:])
	q.live = q.live[:left]
	q.liveFrom = sequence
	q.shard.tail.released = true // appends that waited for room try again
}

// trimBelow returns when the checkpoint on disk needs no frame below sequence.
func (q *commitJournal) trimBelow(j *job, sequence uint64) error {
	s := q.shard
	for q.enabled() && q.liveFrom < sequence {
		switch {
		case s.err != nil:
			return s.err
		case s.closing:
			return ErrClosed
		case s.now < q.trim.notUntil:
			if err := j.sleep(trimRetry); err != nil {
				return err
			}
		case !q.trim.running:
			s.trimTo(q.positionOf(sequence))
		}
		if err := j.until(func() bool { return !q.trim.running || q.liveFrom >= sequence }); err != nil {
			return err
		}
	}
	return nil
}

// trimAll makes the journal empty, for a close in order.
func (q *commitJournal) trimAll(j *job) error {
	s := q.shard
	q.pace.hurry = true
	for q.used() > 0 && s.err == nil {
		// Together: while one is waited for the other must not begin again. What waits for a
		// frame goes first: it would need another round.
		err := j.until(func() bool {
			q.flushNow()
			return !q.trim.running && s.queue.queued() == 0 && q.first == nil || s.err != nil || s.short != nil
		})
		if err != nil {
			return err
		}
		if s.short != nil {
			return s.short // what is not in the journal goes to the segments
		}
		if q.used() == 0 || s.err != nil {
			break
		}
		q.trim.running = true
		err = q.runTrim(j, q.head)
		q.trim.running = false
		if err != nil {
			return err
		}
	}
	return nil
}
