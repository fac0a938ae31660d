package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/engine/plan"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

const (
	// scrubFirst is how long after its start a shard begins its first pass: logs are opened before.
	scrubFirst = time.Minute
)

// errAside is returned inside the scrubber when the log, or the segment, that it looks at is not there for
// it any more: it goes on with the next.
var errAside = errors.New("engine: nothing left to scrub")

// scrubber reads, slowly and in the background, every sealed segment of a shard again: checksums,
// offsets and leader epochs. What it finds is fenced and named as
// if a reader had met it, only earlier: while there may still be a second copy somewhere.
//
//	timer ─▶ pass: log by log, segment by segment ─▶ piece: wait for its time, and for the
//	  ▲                                          scheduler ─▶ read ─▶ check ─┬─ as it should be ─▶ next
//	  └───────── the pass is over ◀──────────────────────────────────────────└─ findCorruption ─▶ behind it
//
// Between two pieces it holds nothing: no memory, no file, no log. Its reads are background work
// for the scheduler. Each log remembers when all of it was looked at: a pass begins with the one for which that is longest ago, and leaves
// out those that were looked at less than half an interval ago. So a restart goes on where the last life was.
type scrubber struct {
	shard   *shard
	plan    plan.Scrub // BytesPerSecond is this shard's share; 0: nothing is scrubbed
	timer   timer
	pass    uint64 // number of the one that runs, or ran last
	running bool
	began   time.Duration // on the shard's clock
	due     time.Duration // of the next piece
}

func (x *scrubber) init(s *shard) {
	x.shard = s
	x.plan = plan.Scrub{Interval: s.options.ScrubInterval}
}

// begin arms the clock.
func (x *scrubber) begin() {
	s := x.shard
	s.counters.scrub.since.Store(int64(s.now))
	if x.plan.BytesPerSecond > 0 {
		s.timers.set(&x.timer, s.now+scrubFirst, x)
	}
}

// expire begins a pass.
func (x *scrubber) expire(s *shard) {
	if x.running || s.closing {
		return
	}
	x.running = true
	x.pass++
	x.began, x.due = s.now, s.now
	for l := range s.logs.all {
		if x.plan.Rests(l.memory.scrubbedMillis, s.nowMillis) {
			l.scrubbed = x.pass
		}
	}
	g := &s.counters.scrub
	g.done.Store(0)
	g.total.Store(x.bytes())
	s.startWork(stages.Scrub, "scrub", func(j *job) {
		err := x.run(j)
		x.running = false
		if err == nil {
			x.ended()
		}
	})
}

// bytes is how much this pass has to read.
func (x *scrubber) bytes() (bytes int64) {
	for l := range x.shard.logs.all {
		if l.scrubbed != x.pass {
			bytes += l.sealedBytes()
		}
	}
	return bytes
}

func (l *Log) sealedBytes() (bytes int64) {
	for _, f := range l.segments {
		if f.Sealed {
			bytes += f.Bytes
		}
	}
	return bytes
}

// ended notes that a pass has looked at everything. The next one begins an interval after this one has, or after the log that an earlier
// life has looked at first.
func (x *scrubber) ended() {
	s, g := x.shard, &x.shard.counters.scrub
	age := s.now - x.began
	for l := range s.logs.all {
		if at := l.memory.scrubbedMillis; at > 0 && at <= s.nowMillis && l.sealedBytes() > 0 {
			age = max(age, time.Duration(s.nowMillis-at)*time.Millisecond)
		}
	}
	g.passes.Add(1)
	g.since.Store(int64(s.now - (age - (s.now - x.began))))
	g.total.Store(g.done.Load())
	if g.done.Load() > 0 { // before the first segment is full there is nothing to say
		s.logger.Info("scrub completed", "shard", s.number, "bytes", g.done.Load(), "took", s.now-x.began, "damaged", s.counters.corruptRanges.Load())
	}
	s.timers.set(&x.timer, x.plan.NextPass(s.now-age, s.now), x)
}

// run is one pass. The error is that the shard ends.
func (x *scrubber) run(j *job) error {
	for logs := x.remaining(); len(logs) > 0; logs = x.remaining() {
		for _, l := range logs {
			if !x.shard.holds(l) {
				continue // deleted or moved meanwhile
			}
			l.scrubbed = x.pass
			switch err := x.look(j, l); {
			case err == nil:
				x.looked(l)
			case !errors.Is(err, errAside):
				return err
			}
			if x.shard.closing {
				return ErrClosed
			}
		}
	}
	return nil
}

// remaining returns the logs that this pass has not checked, least recently checked first. Logs come and go meanwhile.
func (x *scrubber) remaining() []*Log {
	logs := slices.DeleteFunc(x.shard.logs.snapshot(), func(l *Log) bool { return l.scrubbed == x.pass })
	slices.SortStableFunc(logs, func(a, b *Log) int { return cmp.Compare(a.memory.scrubbedMillis, b.memory.scrubbedMillis) })
	return logs
}

// look goes through one log.
func (x *scrubber) look(j *job, l *Log) error {
	for after := int64(-1); ; {
		f := l.sealedBehind(after)
		if f == nil {
			return nil
		}
		after = f.BaseOffset
		if err := x.segment(j, l, f); err != nil {
			return err
		}
	}
}

// looked notes that all of a log was looked at. What is read again within a second is not worth a write.
func (x *scrubber) looked(l *Log) {
	if !x.has(l) || l.view().overtaken() {
		return
	}
	l.memory.scrubbedMillis = x.shard.nowMillis
	if l.sealedBytes() >= x.plan.BytesPerSecond {
		l.remember()
	}
}

// sealedBehind returns the first sealed segment that begins behind offset, or nil.
func (l *Log) sealedBehind(offset int64) *segmentFile {
	for _, f := range l.segments {
		if f.Sealed && f.BaseOffset > offset {
			return f
		}
	}
	return nil
}

// has says whether the log is still here to be read.
func (x *scrubber) has(l *Log) bool {
	s := x.shard
	return s.owns(l) && l.shard == s && !l.closed() && !l.moving() && !s.closing
}

// segment reads one segment, piece by piece.
func (x *scrubber) segment(j *job, l *Log, f *segmentFile) error {
	ofLog, ofSegment := l.view(), l.viewOf(f)
	at, needed, doubts := f.begin(), int64(0), 0
	for at.position < f.Bytes {
		if err := x.await(j); err != nil {
			return err
		}
		if !x.has(l) || ofLog.overtaken() {
			return errAside
		}
		if ofSegment.overtaken() {
			return nil
		}
		if d := l.corruptRangeAt(at.offset); d != nil {
			at = d.to
			continue
		}
		size := max(x.pieceBytes(j), needed)
		var next mark
		var need int64
		var bad error
		err := j.within(ofSegment, func() (err error) {
			next, need, bad, err = x.piece(j, l, f, at, size)
			return err
		})
		switch {
		case errors.Is(err, errOvertaken) && ofLog.overtaken():
			return errAside
		case errors.Is(err, errOvertaken):
			return nil
		case isClosed(err):
			return err
		case err != nil:
			x.shard.logger.Error("a segment cannot be read", "log", l.label, "error", err)
			return nil // what is readable of the rest is for those who ask
		case next == at && need > size:
			needed = need
			continue
		case bad != nil && doubts > doubtsMax:
			return nil // it has been said, and nothing of it is on the disk
		case bad != nil:
			doubts++
			if err := l.findCorruption(j, f, next.offset); isClosed(err) {
				return err
			}
		}
		x.shard.counters.scrub.bytes.Add(next.position - at.position)
		x.shard.counters.scrub.done.Add(next.position - at.position)
		at = next
	}
	return nil
}

// pieceBytes returns how much to read at once. On a slow device, it takes up to a second's worth to keep the rate.
func (x *scrubber) pieceBytes(j *job) int64 {
	return max(x.plan.Piece(), min(j.stepBytes(), plan.RoundDown(x.plan.BytesPerSecond)))
}

// await waits until the next piece is due.
func (x *scrubber) await(j *job) error {
	s := x.shard
	for x.due > s.now {
		if err := j.sleep(min(x.due-s.now, time.Second)); err != nil {
			return err
		}
		if s.closing {
			return ErrClosed
		}
	}
	return nil
}

// piece reads up to size bytes from the batch at on and checks the whole batches in them. next is
// behind the last good one; need, above size, is what the first one takes. bad is why the one at next
// is not what it should be.
func (x *scrubber) piece(j *job, l *Log, f *segmentFile, at mark, size int64) (next mark, need int64, bad, err error) {
	start := plan.RoundDown(at.position)
	size = min(size, plan.RoundUp(f.Bytes)-start)
	x.due = x.plan.Due(x.due, x.shard.now, size)
	if err := l.openToRead(j, f); err != nil {
		if errors.Is(err, ErrCorrupt) {
			return at, 0, nil, nil // all of it is fenced
		}
		return at, 0, nil, err
	}
	data := x.shard.scratch.take(int(size))
	if err := j.readPieces(f.file, data, start); err != nil {
		return at, 0, nil, unreadable(f, start, err) // a read may still be under way
	}
	defer x.shard.scratch.give(data)
	next, need, bad = l.checkPiece(data[:min(size, f.Bytes-start)], start, at, f.Bytes)
	return next, need, bad, nil
}

// checkPiece checks the whole batches from at on in data, which a segment of end bytes has from position
// start on.
func (l *Log) checkPiece(data []byte, start int64, at mark, end int64) (next mark, need int64, bad error) {
	next = at
	for next.position < start+int64(len(data)) {
		batch, _, err := record.Next(data[next.position-start:])
		if errors.Is(err, record.ErrShort) && start+int64(len(data)) < end {
			if next != at {
				return next, 0, nil
			}
			size := int64(record.PrefixBytes)
			if rest := data[at.position-start:]; int64(len(rest)) >= size {
				size = int64(record.Batch(rest).SizeBytes())
			}
			if size <= walkBytesMax && at.position+size <= end {
				return next, max(plan.RoundUp(at.position+size-start), int64(len(data))+plan.BlockBytes), nil
			}
		}
		if err == nil {
			err = batch.Check()
		}
		if err == nil {
			err = l.follows(batch, next.offset)
		}
		if err != nil {
			return next, 0, fmt.Errorf("at %d: %w", next.position, err)
		}
		next.position, next.offset = next.position+int64(len(batch)), batch.LastOffset()+1
	}
	return next, 0, nil
}
