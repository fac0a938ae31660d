package engine

import (
	"time"

	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
)

// allowance says what write-back may write of a log.
type allowance uint8

const (
	backNone allowance = iota
	backFull           // full blocks
	backAll            // up to logBack.due, the block that is not full too
)

// logBack is what write-back keeps of a log.
type logBack struct {
	allowed allowance
	due     int64 // offset up to which its bytes must reach the segments
}

// writeBack writes to the segments what the journal has made durable, in large pieces
// and no faster than needed: a flush is of the whole device, so whatever else the
// device has to do makes commits slower (rule 14).
type writeBack struct {
	queue   logList // have journaled bytes to write back; oldest first
	due     logList // those that a trim waits for
	waiting logList // may write, and found the allowance used up

	inFlight  int64 // bytes of write-back being written
	allowance int64 // bytes that may be written now
	at        time.Duration
	timer     timer

	now        plan.Pace // as of the last turn, and what follows from it
	limits     scheduler.WriteBack
	pieceBytes int64 // of a log gather before they are written back, as of the last frame
	hurry      bool  // the shard closes

	frameAt   time.Duration // when the last frame was submitted
	idleTurns int           // since then

	rate      int64 // bytes/s that enter the journal
	rateAt    time.Duration
	rateBytes int64
}

// rateWindow is the time over which the journal's rate is measured.
const rateWindow = 50 * time.Millisecond

// expire only makes the shard turn.
func (p *writeBack) expire(*shard) {}

// add queues a log that has got an entry.
func (p *writeBack) add(l *Log) { p.queue.push(l) }

// forget takes a log out of the queue once its segments have everything. While the journal is nearly empty, nothing else would.
func (p *writeBack) forget(l *Log) { p.queue.remove(l) }

// idle says that nothing waits to be written back now.
func (p *writeBack) idle() bool { return p.due.count+p.waiting.count == 0 }

// demand makes everything of l below offset due.
func (p *writeBack) demand(l *Log, offset int64) {
	l.back.due = max(l.back.due, offset)
	if l.back.due > l.completed.offset {
		p.due.push(l)
	}
}

// writeBack lets logs write, as the pace allows.
func (s *shard) writeBack() {
	q := &s.journal
	p := &q.pace
	if p.queue.count+p.due.count+p.waiting.count == 0 || s.err != nil {
		return
	}
	p.idleTurns++
	now := &p.now
	*now = plan.Pace{Ring: q.ring(), JournalRate: p.measure(s), Trimming: p.due.count+p.waiting.count > 0, Hurry: p.hurry}
	now.KeepUp = p.pieceBytes >= plan.PieceBytes // waiting would not make the writes larger
	p.refill(s)
	p.serve(s, &p.waiting, func(*Log) {})
	p.serve(s, &p.due, func(l *Log) { l.back.allowed = backAll })
	if p.due.count == 0 {
		p.serve(s, &p.queue, func(l *Log) {
			if l.back.allowed == backNone && l.journaled.total-l.writes.submitted.total >= p.pieceBytes && !l.defersCheckpoint() {
				l.back.allowed = backFull
			}
		})
	}
	if p.due.count+p.waiting.count > 0 && p.allowance <= 0 {
		wait := time.Duration(float64(-p.allowance+p.pieceBytes) / float64(max(p.limits.Rate, 1)) * float64(time.Second))
		s.timers.set(&p.timer, s.now+max(wait, 200*time.Microsecond), p)
	}
}

// measure returns how fast bytes enter the journal.
func (p *writeBack) measure(s *shard) int64 {
	if dt := s.now - p.rateAt; dt >= rateWindow {
		bytes := s.counters.frameBytes.Load()
		rate := int64(float64(bytes-p.rateBytes) / dt.Seconds())
		p.rate = (p.rate + rate) / 2
		p.rateAt, p.rateBytes = s.now, bytes
	}
	return p.rate
}

// refill adds what the time since the last call allows.
func (p *writeBack) refill(s *shard) {
	p.limits = s.queue.policy.WriteBack(p.now)
	p.allowance += int64(float64(p.limits.Rate) * (s.now - p.at).Seconds())
	p.allowance = min(p.allowance, p.limits.Burst)
	p.at = s.now
}

// Beside no commit for this long, or for so many turns where the clock stands still,
// what a trim waits for is written back one write at a time whatever the allowance is.
const (
	quietTime  = 2 * time.Millisecond
	quietTurns = 64
)

// quiet says whether there is nobody whom a write would slow down. Between two commits
// of one producer there is: the next one is about to come.
func (p *writeBack) quiet(s *shard) bool {
	q := &s.journal
	return q.writing == 0 && !q.flushing && (s.now-p.frameAt >= quietTime || p.idleTurns >= quietTurns)
}

// spent says whether nothing more may be written now.
func (p *writeBack) spent(s *shard) bool {
	withinPace := p.allowance > 0 && p.inFlight < p.limits.InFlight
	disturbsNobody := p.inFlight == 0 && p.now.Trimming && p.quiet(s)
	return !withinPace && !disturbsNobody || !s.queue.admits(s, fromWriteBack)
}

// serve takes logs from a list, oldest first, while something may be written.
func (p *writeBack) serve(s *shard, list *logList, admit func(l *Log)) {
	for range list.count { // a log may add itself again, for the next call
		if p.spent(s) {
			return
		}
		l := list.pop()
		admit(l)
		if l.usable() == nil && l.back.allowed != backNone {
			l.submitWrites()
		}
	}
}

// allow reports whether the log may write back a piece now. Otherwise it is called again when it may.
func (p *writeBack) allow(l *Log) bool {
	if !p.spent(l.shard) {
		return true
	}
	p.waiting.push(l)
	return false
}

func (p *writeBack) spend(bytes int64) {
	p.allowance = max(p.allowance-bytes, -p.limits.Burst)
	p.inFlight += bytes
}
