package engine

import (
	"runtime/debug"
	"time"

	"ringlog/engine/journal"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
)

// A batch is not staged:
//
//   - while the ring is full or, with few busy logs, a quarter of its size is unacknowledged, because the device is
//     then the bottleneck; light logs need only room;
//   - while writes wait for the device, if flush.ms is below a second or an fsync is due; with a long write queue, under any flush.ms;
//   - for a new log, until the journal or a checkpoint names it;
//   - at the first append after a minute without any (a second on a saturated device), and while page faults are slow.
//     A page that is written back between two prefaults can still fault on the shard, and a garbage collection then
//     waits for it;
//   - after an I/O error on the file, or once a poisoned log blocks the ring, until the disk is reopened.
//
// The ring uses 4 MiB of the file, or all 16 MiB while many logs are busy. The kernel writes that part back twice a
// minute and at each syncfs, so rounds of few files use fdatasync while batches are staged.

// stage lets relaxed logs acknowledge without waiting for the device. New batches are copied, as journal frames,
// into a ring in a shared file mapping, where they survive the process. They then take the usual way to the journal or
// the segments, in larger pieces, and a frame is free when all of its batches have been written there.
//
// Staging is only a shortcut: a batch that is not staged is acknowledged when the device has it.
type stage struct {
	shard *shard
	file  stageFile
	ring  plan.Stage

	frames deque[stagedFrame] // between ring.Tail and ring.Head
	freed  uint64             // frames before those

	builder journal.Builder
	added   []stagedRun // of the frame being built

	delayed  logList // their writes wait for more batches
	released int64   // position up to which no batch is delayed
	timer    timer
}

type stagedFrame struct {
	at      time.Duration
	end     int64 // position in the ring
	entries int   // that the device does not have yet
}

// stagedRun is the batches of a log from an offset to its end.
type stagedRun struct {
	log  *Log
	from int64
}

// logStage is a log's state in the stage.
type logStage struct {
	seen     mark  // batches below have been staged or passed over
	from, to int64 // the last contiguous run of staged batches
	written  int64 // everything below is staged or on the device
	entries  deque[entryMark]
	due      int64 // batches below are not delayed any longer
	period   int   // the last one of stageDemand that counted the log
}

// EnableStaging lets relaxed logs acknowledge from the page cache. After a crash, releases that do not know
// the staging file would lose records, so the caller must first make sure that they refuse the directory.
func (e *Engine) EnableStaging() { e.staging.Store(true) }

// take stages the new batches of the relaxed logs among logs.
func (g *stage) take(logs *logList) {
	wanted := false
	for l := range logs.all {
		known := !l.writes.unrecorded || l.entries.count > 0 // otherwise replay would take a missing directory for a deleted log
		if l.config.relaxed() && known && !l.queueDelaysFlush() && l.usable() == nil && l.staged.seen.total < l.next.total {
			wanted = true
			g.file.demand.add(l, l.next.total-l.staged.seen.total)
		} else {
			l.staged.seen = l.next
		}
	}
	if !wanted {
		return
	}
	if g.file.ready(g.shard) {
		g.addFrame(logs)
	}
	for l := range logs.all {
		l.staged.seen = l.next
	}
}

func (g *stage) addFrame(logs *logList) {
	s := g.shard
	if g.ring.Bytes != g.file.ringBytes && g.frames.count == 0 {
		g.ring, g.released = plan.Stage{Bytes: g.file.ringBytes}, 0
	}
	position, room := g.ring.Next(g.backlog())
	if room == 0 && passOverHeavy(logs) {
		position, room = g.ring.Next(0)
	}
	if room == 0 || g.ring.Bytes != g.file.ringBytes { // only an empty ring can be resized
		g.release(g.ring.Head)
		return
	}
	room = min(room, plan.StageBytes(s.journal.size)) // bounds the time of one copy
	began := s.options.Monotonic()
	bytes := g.build(g.file.memory[segment.RingHeadBytes+position%g.ring.Bytes:][:room], logs)
	g.file.noteCopy(s.options.Monotonic() - began)
	if bytes > 0 {
		g.commit(position + bytes)
	}
	clear(g.added)
	g.added = g.added[:0]
}

// passOverHeavy leaves only the batches of light logs to be staged, and reports whether there are any.
func passOverHeavy(logs *logList) (left bool) {
	for l := range logs.all {
		if !l.light(0) {
			l.staged.seen = l.next
		}
		left = left || l.staged.seen.total < l.next.total
	}
	return left
}

// large reports whether many busy logs need the whole staging file.
func (g *stage) large() bool { return g.shard.now < g.file.largeUntil }

// backlog returns the unacknowledged bytes that count against staging. With many busy logs they never stop it: the small
// writes of unstaged batches would keep the device saturated.
func (g *stage) backlog() int64 {
	if g.large() {
		return min(g.shard.unanswered, plan.FrameBytesMax)
	}
	return g.shard.unanswered
}

// build copies what fits of logs into a frame and returns its size, or 0.
func (g *stage) build(memory []byte, logs *logList) (bytes int64) {
	defer g.file.catchFault(g.shard, debug.SetPanicOnFault(true))
	clear(memory[:journal.HeaderBytes]) // a kill must not leave an older header in front of these batches
	g.builder.Begin(memory)
	for l := range logs.all {
		from := l.staged.seen
		if size := l.next.total - from.total; size == 0 || size > int64(g.builder.Room()) {
			continue
		}
		g.builder.Entry(journal.Entry{
			LogID: l.id, Gen: l.gen, PreviousEnd: from.offset, FirstOffset: from.offset, LastOffset: l.next.offset - 1, Epoch: l.lastEpoch(),
		})
		l.copyFrom(from, &g.builder)
		g.added = append(g.added, stagedRun{l, from.offset})
	}
	if len(g.added) == 0 {
		return 0
	}
	q := &g.shard.journal
	return int64(len(g.builder.Finish(journal.Header{Store: q.store, Run: q.run, Sequence: g.nextSequence()})))
}

func (g *stage) nextSequence() uint64 { return g.freed + uint64(g.frames.count) + 1 }

// commit counts the batches of a complete frame as written.
func (g *stage) commit(end int64) {
	sequence := g.nextSequence()
	g.frames.push(stagedFrame{end: end, at: g.shard.now, entries: len(g.added)})
	g.ring.Head = end
	for _, run := range g.added {
		l := run.log
		if l.staged.to != run.from {
			l.staged.from = run.from
		}
		l.staged.to = l.next.offset
		l.staged.entries.push(entryMark{end: l.next.offset, sequence: sequence})
		g.shard.counters.stagedAppends.Add(l.next.batches - l.staged.seen.batches)
		l.advance()
	}
	if g.ring.Head-max(g.released, g.ring.Tail) > g.ring.Bytes/2 {
		g.release(g.ring.Head - g.ring.Bytes/8)
	}
}

// withStaged frees the staged batches below written, which the device has, and returns where the staged ones end.
// A run counts only if it starts where the log is complete.
func (l *Log) withStaged(written int64) int64 {
	x := &l.staged
	if x.entries.count > 0 {
		if x.from <= max(written, x.written) || l.shard.faults.countStagedGap.on() {
			x.written = x.to
		}
		l.unstage(written)
	}
	return max(written, x.written)
}

func (g *stage) frame(sequence uint64) *stagedFrame { return g.frames.at(int(sequence - g.freed - 1)) }

// stagedSince returns when the log's oldest staged batch was acknowledged, or the current time if there is none.
func (l *Log) stagedSince() time.Duration {
	if l.staged.entries.count == 0 {
		return l.shard.now
	}
	return l.shard.stage.frame(l.staged.entries.front().sequence).at
}

// unstage frees the log's entries that end at or below offset.
func (l *Log) unstage(offset int64) {
	g, entries := &l.shard.stage, &l.staged.entries
	if l.shard.faults.freeStagedEarly.on() {
		offset = l.next.offset
	}
	for entries.count > 0 && entries.front().end <= offset {
		g.frame(entries.pop().sequence).entries--
	}
	for g.frames.count > 0 && g.frames.front().entries == 0 {
		g.ring.Tail = g.frames.pop().end
		g.freed++
	}
}

// mayDelay reports whether nobody waits for the log's writes: its batches are staged, and no fsync is due.
func (l *Log) mayDelay() bool {
	x := &l.staged
	if x.entries.count == 0 || x.written < l.next.offset || !l.config.relaxed() || l.shard.closing {
		return false
	}
	return !l.flushIsNear() && l.settleTo <= l.flushed.offset && l.back.allowed == backNone
}

// flushIsNear reports whether flush.ms or flush.messages leaves no time to delay an acknowledged batch.
func (l *Log) flushIsNear() bool {
	return !scheduler.Delayable(l.config.FlushMillis) || l.next.offset-l.durable >= l.config.FlushMessages
}

// queueDelaysFlush reports whether the write queue could keep a staged batch beyond flush.ms or flush.messages.
func (l *Log) queueDelaysFlush() bool {
	s := l.shard
	backlogged := scheduler.Backlogged(s.queue.longestWait(s))
	return (s.saturated() || s.queue.backlog(s) > 0) && l.flushIsNear() || backlogged && l.config.FlushMillis > 0
}

// delaysWrites says whether the log gathers more batches before it writes. Each write costs the shard more than a
// staged request does, and only large ones can bypass the journal.
func (l *Log) delaysWrites() bool {
	if !l.mayDelay() {
		return false
	}
	x, g := &l.staged, &l.shard.stage
	sent := max(l.journaled.offset, l.writes.boundary.offset)
	if !l.in(listDelayed) && max(sent, x.due) < l.next.offset {
		if g.delayed.count == 0 {
			l.shard.timers.set(&g.timer, l.shard.now+g.file.demand.delay(), g)
		}
		g.delayed.push(l)
	}
	if min(l.pending(), l.unsubmitted()) >= plan.PieceBytes {
		x.due = max(x.due, sent+1)
	}
	return x.due <= sent && l.path != scheduler.Writing
}

// expire sends the delayed logs to the device.
func (g *stage) expire(*shard) { g.release(g.ring.Head) }

// release sends the batches that were staged up to a position to the device. Their logs add all later full blocks.
func (g *stage) release(position int64) {
	g.shard.timers.clear(&g.timer)
	g.released = position
	for g.delayed.count > 0 {
		l := g.delayed.pop()
		x := &l.staged
		for i := x.entries.count - 1; i >= 0; i-- {
			if e := x.entries.at(i); g.frame(e.sequence).end <= position {
				x.due = max(x.due, e.end)
				break
			}
		}
		l.wantWrites()
	}
}
