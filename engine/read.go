package engine

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/record"
)

// A read is answered from the tail, waits for new records, or goes to the disk (cold.go).
//
// Invariants:
//
//   - A shard answers the reads that were sent to it before a move began. A cold read can outlast the move, so it asks
//     shard.owns for each part, and takes only the published offsets of a log that the shard no longer owns.
//   - The batches of a response stay valid until Read.Release, unless the caller has returned them earlier.
//   - A log that is closed or has left the shard has no parked reads left.

// readState is what the shard keeps of a Read.
type readState struct {
	read     *Read
	deadline time.Duration // on Options.Monotonic; set by Engine.Read
	timer    timer
	parked   atomic.Int32 // number of the shard where it is parked, plus one; a Cancel that comes late may look at it
	total    int          // sum of the parts' counted

	lead   *shard  // where it was sent; of a split one, the shard that keeps its deadline
	split  bool    // its parts lie on several shards
	joined *joined // serves it if it is split; kept for reuse
	fed    bool    // of a leg: the read has bytes already, so that no batch may exceed the bound

	wholeBytesMax int // of a leg: the limit of the joined read

	cold  coldRead
	piece piece    // that is read again at its place, without a reference; see piece.go
	again *restore // of a read whose pieces are read again; kept for reuse

	spare spareEntry
}

// expire answers a read whose time is up, with what there is.
func (r *readState) expire(s *shard) { s.reads.gather(r.read) }

// Release gives back the memory that the batches lie in. It is called once,
// after Done, by any goroutine; the slices are gone with it.
func (r *Read) Release() {
	if r.state.lead != nil {
		r.state.lead.engine.spare.remove(r)
	}
	for i := range r.Parts {
		r.Parts[i].release()
	}
}

// parkedParts is the parts of reads that wait for one log's high watermark.
type parkedParts struct {
	head, tail *ReadPart
}

func (q *parkedParts) push(p *ReadPart) {
	p.parked = true
	p.prev, p.next = q.tail, nil
	if q.tail == nil {
		q.head = p
	} else {
		q.tail.next = p
	}
	q.tail = p
}

func (q *parkedParts) remove(p *ReadPart) {
	if p.prev == nil {
		q.head = p.next
	} else {
		p.prev.next = p.next
	}
	if p.next == nil {
		q.tail = p.prev
	} else {
		p.next.prev = p.prev
	}
	p.prev, p.next, p.parked = nil, nil, false
}

// readers serves reads: at once when there is enough, else parked until a high
// watermark rises or the time is up. A part at the tail is slices of the tail's
// chunks, no byte is copied; one behind it is read from disk by a job (cold.go).
type readers struct {
	shard    *shard
	cold     coldQueue
	ended    bool
	hasty    bool // nothing is parked any more: Hasten
	released bool // the cold pool may have memory again
}

func (r *readers) init(s *shard) {
	r.shard = s
	r.cold.streams.readers = r
}

// take begins a read.
func (r *readers) take(read *Read) {
	state := &read.state
	state.read, state.total = read, 0
	state.parked.Store(0)
	if read.restores() {
		read.Parts[0].restart(read)
		state.cold = coldRead{left: read.BytesMax, empty: true}
		r.cold.push(read)
		return
	}
	refused := false
	for i := range read.Parts {
		p := &read.Parts[i]
		p.restart(read)
		count, err := p.available(read.BytesMax - state.total)
		refused = refused || err != nil
		p.counted = count
		state.total += count
	}
	now := r.shard.options.Monotonic()
	if refused || r.hasty || state.total >= read.want() || state.deadline <= now {
		r.gather(read)
		return
	}
	for i := range read.Parts {
		parked := &read.Parts[i].Log.parked
		if parked.tail != nil && parked.tail.read == read {
			continue // a log that is asked for again: once is enough to be woken, and each costs every append
		}
		parked.push(&read.Parts[i])
	}
	state.parked.Store(int32(r.shard.number) + 1)
	r.shard.counters.parked.Add(1)
	r.shard.timers.set(&state.timer, state.deadline, state)
}

// restart readies a part to be answered.
func (p *ReadPart) restart(read *Read) {
	p.read, p.parked, p.counted = read, false, 0
	p.Batches, p.pieces, p.Bytes, p.Err = p.Batches[:0], p.pieces[:0], 0, nil
}

// restores says that one piece is read again.
func (r *Read) restores() bool { return r.state.piece.file != nil }

// want is how many bytes make an answer.
func (r *Read) want() int { return min(r.BytesMin, r.BytesMax) }

// cancel answers a parked read now.
func (r *readers) cancel(read *Read) {
	if r.holds(read) && read.state.read == read {
		r.gather(read)
	}
}

// holds says whether a read is parked here.
func (r *readers) holds(read *Read) bool {
	return read.state.parked.Load() == int32(r.shard.number)+1
}

// unpark takes a read out of all lists.
func (r *readers) unpark(read *Read) {
	if !r.holds(read) {
		return
	}
	read.state.parked.Store(0)
	r.shard.counters.parked.Add(-1)
	r.shard.timers.clear(&read.state.timer)
	for i := range read.Parts {
		if p := &read.Parts[i]; p.parked {
			p.Log.parked.remove(p)
		}
	}
}

// wake looks again at the reads that wait for l: its high watermark or start moved.
func (r *readers) wake(l *Log) {
	r.shard.joins.wake(l)
	for p := l.parked.head; p != nil; {
		following := p.next
		read := p.read
		count, err := p.available(read.BytesMax - read.state.total + p.counted)
		read.state.total += count - p.counted
		p.counted = count
		if err != nil || read.state.total >= read.want() {
			// Answering takes all parts of the read out of the list, and so
			// perhaps the following one.
			for following != nil && following.read == read {
				following = following.next
			}
			r.gather(read)
		}
		p = following
	}
}

// shut answers the reads that wait for a log that closes.
func (r *readers) shut(l *Log) {
	for l.parked.head != nil {
		r.gather(l.parked.head.read)
	}
}

// readable says whether there is something to read at the part's offset, or why there never will be.
func (p *ReadPart) readable() (bool, error) {
	l := p.Log
	if l.closed() {
		return false, l.closeCause
	}
	if p.Offset < l.startDurable || p.Offset > l.next.offset {
		return false, fmt.Errorf("%w: %d of %s, which has [%d, %d)", ErrOffsetOutOfRange, p.Offset, l.label, l.startDurable, l.next.offset)
	}
	if p.Offset >= p.end() || l.passed(p.Offset) {
		return false, nil
	}
	if err := l.corruptionAt(p.Offset); err != nil {
		return false, err
	}
	return true, nil
}

// available returns how many bytes the part could have now, as far as that is
// cheap to know: of a part behind the tail it says BytesMax. left is what the read may still take beside its other
// parts; when that is nothing, nothing is counted: a request may name one log a hundred thousand times.
func (p *ReadPart) available(left int) (int, error) {
	l := p.Log
	if readable, err := p.readable(); !readable || left <= 0 {
		return 0, err
	}
	if p.Offset < l.tail.startOffset(l) {
		return p.BytesMax, nil
	}
	bytes := 0
	limit := min(p.BytesMax, p.read.BytesMax)
	if l.walkTail(p.Offset, p.end(), limit, true, func(_ *chunk, from, to int64) { bytes += int(to - from) }) {
		return max(bytes, limit), nil // waiting cannot add to it
	}
	return bytes, nil
}

// passed says that a new start is above offset and not durable yet: until it is, and readers are told
// of it, they get neither records, which may be gone from the log already, nor an error.
func (l *Log) passed(offset int64) bool { return offset < l.start }

// walkTail calls visit with the file ranges of chunks that hold the batches from
// offset on, below end and within limit bytes, a piece at a time; first lets one
// batch exceed the limit. REQUIRES: offset is in the tail and below end.
func (l *Log) walkTail(offset, end int64, limit int, first bool, visit func(c *chunk, from, to int64)) (limited bool) {
	held := l.tail.held()
	taken := 0
	for i := l.tail.find(offset); i < len(held); i++ {
		c := held[i]
		from := c.dataStart
		if offset > c.baseOffset {
			from = c.positionOf(offset)
		}
		to, more := from, true
		for to < c.dataEnd {
			batch := record.Batch(c.bytes[to-c.start:])
			size := batch.SizeBytes()
			if batch.LastOffset() >= end || taken+size > limit && !(first && taken == 0) {
				more, limited = false, batch.LastOffset() < end
				break
			}
			if to > from && to-from+int64(size) > pieceBytesMax {
				visit(c, from, to)
				from = to
			}
			taken += size
			to += int64(size)
		}
		if to > from {
			visit(c, from, to)
		}
		if !more {
			break
		}
	}
	return limited
}

// positionOf returns the file position of the batch of c that holds offset, or
// the first one behind it.
func (c *chunk) positionOf(offset int64) int64 {
	at := c.dataStart
	if x := c.segment.index; x != nil {
		if position, _ := x.Find(offset); position > at && position < c.dataEnd {
			at = position
		}
	}
	for at < c.dataEnd {
		batch := record.Batch(c.bytes[at-c.start:])
		if batch.LastOffset() >= offset {
			break
		}
		at += int64(batch.SizeBytes())
	}
	return at
}

// gather answers a read with what there is: parts at the tail at once; when one
// lies behind it, a job takes over from there.
func (r *readers) gather(read *Read) {
	r.unpark(read)
	left, empty := read.BytesMax, !read.state.fed
	for i := range read.Parts {
		p := &read.Parts[i]
		before := coldRead{part: i, left: left, empty: empty}
		if p.gatherTail(&left, &empty) || p.mayHaveFillers() {
			p.release()
			p.Bytes, read.state.cold = 0, before
			r.queueCold(read)
			return
		}
	}
	r.done(read)
}

// gatherTail fills the part from memory. left is what the whole read may still
// take, empty whether it has nothing yet; cold says that the part lies behind the tail.
func (p *ReadPart) gatherTail(left *int, empty *bool) (cold bool) {
	l := p.Log
	p.Batches, p.pieces, p.Bytes = p.Batches[:0], p.pieces[:0], 0
	var readable bool
	if readable, p.Err = p.readable(); !readable || *left <= 0 && !*empty {
		return false
	}
	if p.Offset < l.tail.startOffset(l) {
		return true
	}
	l.walkTail(p.Offset, p.end(), min(p.BytesMax, *left), *empty, func(c *chunk, from, to int64) {
		p.add(piece{
			memory: c.buffer, from: int32(from - c.start), to: int32(to - c.start),
			file: c.segment, position: from, offset: record.Batch(c.at(from, to)).BaseOffset(),
		})
	})
	p.took(left, empty)
	if counters := &l.shard.counters; !p.read.Aside {
		counters.tailReads.Add(1)
		counters.tailReadBytes.Add(int64(p.Bytes))
	}
	return false
}

func (p *ReadPart) took(left *int, empty *bool) {
	*left -= p.Bytes
	*empty = *empty && p.Bytes == 0
}

// done gives the read back to its owner.
func (r *readers) done(read *Read) {
	var newHomes uint64 // of the logs that have left
	for i := range read.Parts {
		p := &read.Parts[i]
		switch {
		case p.Log == nil:
		case r.shard.owns(p.Log):
			p.Frontiers = p.Log.frontiers()
			if p.Bytes > 0 {
				p.Log.work.add(r.shard.now, int64(p.Bytes/readWorkShare))
			}
		default:
			p.Frontiers = p.Log.Frontiers()
			newHomes |= 1 << p.Log.Shard()
		}
		p.read = nil
	}
	if c := &read.state.cold; c.begun {
		c.begun = false
		r.shard.engine.spare.filling.Add(-1)
	}
	read.state.read = nil
	if !r.shard.followLog(read) {
		read.Done(read)
		r.shard.engine.relayOn(newHomes)
	}
}

// end answers everything when the shard is over.
func (r *readers) end() {
	r.ended = true
	r.cold.end(r)
}

// Bound says how far a ReadPart may read.
type Bound uint8

const (
	// BoundCommitted reads below the high watermark.
	BoundCommitted Bound = iota
	// BoundStable reads below Frontiers.Stable.
	BoundStable
	// BoundNext reads everything appended, durable or not. Appends do not wake such a read: use Log.Watch.
	BoundNext
)

// end returns the offset below which the part may read. A read stops before a quarantined range, whose batches may be
// intact in memory or, after Discard, on disk.
func (p *ReadPart) end() int64 {
	end := p.Log.highWatermark
	switch p.Bound {
	case BoundStable:
		end = p.Log.stable()
	case BoundNext:
		end = p.Log.next.offset
	}
	for i := range p.Log.corruptRanges {
		if from := p.Log.corruptRanges[i].from.offset; from > p.Offset {
			end = min(end, from)
		}
	}
	return end
}

// Age returns the time since the last append to the segment of the part's last batch. It is known for BoundNext only.
func (p *ReadPart) Age() time.Duration {
	if len(p.pieces) == 0 {
		return 0
	}
	return p.pieces[len(p.pieces)-1].age
}

// age returns the time since the last append to f.
func (f *segmentFile) age() time.Duration {
	s := f.log.shard
	if f.witnessed || s.expiryPaused { // followers adopt the age, so it must not come from a time that is not agreed
		return s.since(f.appendedAt)
	}
	return max(time.Duration(s.nowMillis-f.retained().Age(s.nowMillis))*time.Millisecond, 0)
}

// stable returns the last stable offset.
func (l *Log) stable() int64 {
	stable := l.highWatermark
	if l.hasUnstable {
		stable = min(max(l.unstable, l.startDurable), stable)
	}
	if l.repair.stale {
		stable = min(max(l.repair.staleFrom, l.startDurable), stable)
	}
	return stable
}

// UnstableSince returns when the transaction that holds back the last stable offset began to do so, in Unix
// milliseconds, or 0 if none does. Any goroutine may call it.
func (l *Log) UnstableSince() int64 { return l.published.unstableMillis.Load() }

// setUnstable carries out EffectUnstable.
func (l *Log) setUnstable(offset int64) {
	l.published.transactions.Store(new(l.replica.Transactions()))
	if offset < 0 {
		l.published.unstableMillis.Store(0)
	} else if !l.hasUnstable || offset != l.unstable {
		l.published.unstableMillis.Store(l.shard.nowMillis)
	}
	l.unstable, l.hasUnstable = offset, offset >= 0
	l.publish()
	l.shard.reads.wake(l)
}

// legPartsKeptMax is the number of parts up to which a Read keeps its legs for its next use.
const legPartsKeptMax = 4096

// joined serves a Read whose parts lie on several shards. It involves only the shards that have a ready part: one for
// which the log's published state shows records or an error. Each gets a Read of those parts, called a leg.
//
//	Engine.Read ─┬─ a part is ready, or no time to wait ─▶ gather ─▶ Done
//	             │                                         ▲    │ too little
//	             └─▶ wait ─────────────────────────────────┘    └─▶ wait
//
// No shard owns it. Whoever ends a step, by returning the last leg or dropping the last hold, runs the next one.
//
// Legs run one at a time until the read has a batch, because only an empty read may exceed its limits (KIP-74) or wait
// for cold memory. After that, they run in parallel as far as the limits of their parts fit into what is left. While the
// read waits, one shard keeps its deadline.
type joined struct {
	engine *Engine
	read   *Read
	legs   []*leg // in the order of their first parts; unused ones are kept beyond the length
	sent   int    // legs[:sent] have been sent
	out    atomic.Int32

	preferred int // the first shard from this number on that has a part keeps the deadline
	joinWait
}

// leg is the ready parts of a joined read on one shard.
type leg struct {
	joined *joined
	shard  *shard
	parts  []int // indexes into the parts of the joined read
	read   Read
	moved  bool // it was not sent, because one of its logs has left the shard
}

// join starts a read whose logs are on the shards of the bit set touched.
func (e *Engine) join(read *Read, touched uint64) {
	x := read.state.joined
	if x == nil || x.engine != e {
		first := e.shards[read.Parts[0].Log.home.Load()]
		x = &joined{engine: e, preferred: first.number + int(first.joins.created.Add(1)%ShardsMax)}
		read.state.joined = x
	}
	lead := x.preferred % len(e.shards)
	for touched>>lead&1 == 0 {
		lead = (lead + 1) % len(e.shards)
	}
	x.read, read.state.lead = read, e.shards[lead]
	x.due.Store(read.Wait <= 0 || read.want() <= 0)
	if x.due.Load() {
		x.gather(nil)
	} else if read.want() == 1 && x.findReady() {
		x.startLegs(nil)
	} else {
		x.wait()
	}
}

// ready sets p.Frontiers from the log's published state, and reports whether the shard may have records or an error for p.
func (p *ReadPart) ready() bool {
	p.Frontiers = p.Log.Frontiers()
	return p.Log.readyAt(p.Frontiers, p.Offset, p.Bound)
}

// readyAt reports whether a log with the published frontiers f may have records or an error for a read at offset.
func (l *Log) readyAt(f Frontiers, offset int64, bound Bound) bool {
	end := f.HighWatermark
	if bound == BoundStable {
		end = f.Stable
	}
	// BoundNext includes the appends that are still in the shard's inbox.
	return offset < end || offset < f.Start || offset > f.Next || bound == BoundNext || l.published.closed.Load()
}

// findReady groups the ready parts into legs, and reports whether there are any.
func (x *joined) findReady() bool {
	var byShard [ShardsMax]*leg
	x.legs = x.legs[:0]
	for i := range x.read.Parts {
		p := &x.read.Parts[i]
		if !p.ready() {
			continue
		}
		home := p.Log.home.Load()
		if byShard[home] == nil {
			byShard[home] = x.addLeg(home)
		}
		byShard[home].parts = append(byShard[home].parts, i)
	}
	return len(x.legs) > 0
}

func (x *joined) addLeg(shard int32) *leg {
	x.legs = growByOne(x.legs)
	g := x.legs[len(x.legs)-1]
	if g == nil {
		g = &leg{joined: x}
		g.read.Done = g.done
		x.legs[len(x.legs)-1] = g
	}
	g.shard, g.parts, g.moved = x.engine.shards[shard], g.parts[:0], false
	return g
}

// growByOne adds an element to s, which keeps the value from an earlier use.
func growByOne[T *leg | ReadPart](s []T) []T {
	if len(s) < cap(s) {
		return s[:len(s)+1]
	}
	var zero T
	return append(s, zero)
}

// gather reads the ready parts. here is the calling shard if it can serve a read now, or else nil.
func (x *joined) gather(here *shard) {
	if !x.findReady() && here == nil { // Done must run on a shard
		g := x.addLeg(x.read.Parts[0].Log.home.Load())
		g.parts = append(g.parts, 0)
	}
	x.startLegs(here)
}

func (x *joined) startLegs(here *shard) {
	x.sent = 0
	x.advance(here)
}

// advance sends the next legs or ends the gathering. REQUIRES: no leg is out.
func (x *joined) advance(here *shard) {
	taken, available, failed := 0, 0, false
	for _, g := range x.legs[:x.sent] {
		if g.moved {
			x.releaseLegs()
			x.gather(nil)
			return
		}
		available += g.read.state.total
		for i := range g.read.Parts {
			taken += g.read.Parts[i].Bytes
			failed = failed || g.read.Parts[i].Err != nil
		}
	}
	switch {
	case x.sent < len(x.legs):
		x.sendLegs(here, taken)
	case failed || x.due.Load() || available >= x.read.want():
		x.answer()
	default:
		x.releaseLegs()
		x.wait()
	}
}

// sendLegs sends as many legs as can run in parallel after taken bytes.
func (x *joined) sendLegs(here *shard, taken int) {
	from, left := x.sent, x.read.BytesMax-taken
	full := left <= 0 // the remaining legs only look for errors
	for _, g := range x.legs[from:] {
		rest := g.leftAfter(left)
		if x.sent > from && (taken == 0 || rest < 0 && !full) {
			break
		}
		g.prepare(left, taken > 0)
		x.sent, left = x.sent+1, rest
	}
	legs := x.legs[from:x.sent]
	x.out.Store(int32(len(legs)))
	for _, g := range legs {
		g.send(here) // after the last one, x belongs to another thread
	}
}

// leftAfter returns what remains of left bytes if each part takes its limit, or a negative number.
func (g *leg) leftAfter(left int) int {
	for _, i := range g.parts {
		if left < 0 {
			break
		}
		left -= max(g.joined.read.Parts[i].BytesMax, 0)
	}
	return left
}

// prepare makes g.read a read of the leg's parts that does not wait.
func (g *leg) prepare(bytesMax int, fed bool) {
	whole, read := g.joined.read, &g.read
	read.BytesMax, read.Aside, read.SkipRemoved = bytesMax, whole.Aside, whole.SkipRemoved
	read.Background = whole.Background
	read.Parts, read.state = read.Parts[:0], readState{fed: fed, wholeBytesMax: whole.BytesMax}
	for k, i := range g.parts {
		read.Parts = growByOne(read.Parts)
		p, part := &whole.Parts[i], &read.Parts[k]
		*part = ReadPart{Log: p.Log, Offset: p.Offset, BytesMax: p.BytesMax, Bound: p.Bound, Batches: part.Batches[:0], pieces: part.pieces[:0]}
	}
}

// send hands the leg to its shard, without a message if that is here.
func (g *leg) send(here *shard) {
	s := g.shard
	local, moved := s == here && !s.closed && len(s.arrivals) == 0, false
	routes := s.engine.pinRoutes(int32(s.number))
	for i := range g.read.Parts {
		l := g.read.Parts[i].Log
		moved = moved || int(l.home.Load()) != s.number
		local = local && s.holds(l) // the notice of its arrival may still be in the inbox
	}
	sent := !moved && !local && s.inbox.send(message{read: &g.read})
	routes.RUnlock()
	switch {
	case moved:
		g.moved = true
		g.done(nil)
	case local:
		s.reads.take(&g.read)
	case !sent:
		refuseRead(&g.read, ErrClosed)
	}
}

func (g *leg) done(*Read) {
	if x := g.joined; x.out.Add(-1) == 0 {
		x.advance(nil)
	}
}

func (x *joined) releaseLegs() {
	for _, g := range x.legs[:x.sent] {
		g.read.Release()
	}
}

// answer moves the results of the legs into the read. The other parts keep the frontiers that findReady has set.
func (x *joined) answer() {
	read := x.read
	for i := range read.Parts {
		read.Parts[i].restart(nil)
	}
	for _, g := range x.legs {
		for k, i := range g.parts {
			from, to := &g.read.Parts[k], &read.Parts[i]
			to.Batches = append(to.Batches, from.Batches...)
			to.pieces = append(to.pieces, from.pieces...)
			to.Bytes, to.Err, to.Frontiers = from.Bytes, from.Err, from.Frontiers
			clear(from.Batches)
			clear(from.pieces)
			from.Log = nil
		}
	}
	if len(read.Parts) > legPartsKeptMax {
		x.legs = nil
	}
	read.Done(read)
}

// joinWait is the state of a joined read that waits for records. Waiting wakes no shard: the read enters itself in the
// waiters of each log and in the deadlines of one shard, its lead. A shard that changes a log counts the bytes for
// its waiters, and resumes those that have enough.
//
// No wake-up is lost, because a read enters itself before it loads the published state, and a shard publishes before it
// looks for waiters. For the same reason, wait sets waiting before it loads due, and stop does the reverse.
type joinWait struct {
	due     atomic.Bool  // the next gathering is the last
	waiting atomic.Bool  // whoever clears it drops its hold
	holds   atomic.Int32 // one for waiting, and one for each thread or message that uses the parts
	total   atomic.Int64 // sum of the parts' counted
	timer   timer        // in the lead's joins, under its lock
}

// logWaiters is the parts of joined reads that wait for one log. They stay when the log moves.
type logWaiters struct {
	some  atomic.Bool // parts is not empty
	mu    sync.Mutex
	parts parkedParts

	watchers logWatchers
}

func (w *logWaiters) add(p *ReadPart) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last := w.parts.tail; last == nil || last.read != p.read { // once per read, as in readers.take
		w.parts.push(p)
		w.some.Store(true)
	}
}

func (w *logWaiters) remove(p *ReadPart) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p.parked {
		w.parts.remove(p)
		w.some.Store(w.parts.head != nil)
	}
}

// wait parks the read, and has the shards count the parts that are ready already.
func (x *joined) wait() {
	read := x.read
	x.total.Store(0)
	x.holds.Store(2)
	x.waiting.Store(true)
	if !read.state.lead.joins.add(x) || x.due.Load() {
		x.stop(nil)
	}
	for i := range read.Parts {
		p := &read.Parts[i]
		p.restart(read)
		p.Log.waiters.add(p)
	}
	x.findReady()
	for _, g := range x.legs {
		if x.holds.Add(1); !g.shard.inbox.send(message{count: g}) {
			x.stop(nil)
			x.holds.Add(-1)
		}
	}
	if x.holds.Add(-1) == 0 {
		x.resume(nil)
	}
}

// count adds the bytes of the leg's parts to a waiting read. It runs on the leg's shard.
func (g *leg) count() {
	x, s := g.joined, g.shard
	for _, i := range g.parts {
		if p := &x.read.Parts[i]; s.holds(p.Log) {
			x.recount(s, p)
		} else {
			x.interrupt(s) // the log is deleted or moving: gathering handles both
		}
	}
	x.drop(s)
}

// recount updates the bytes of a part. REQUIRES: a hold; the caller is s, which has the log.
func (x *joined) recount(s *shard, p *ReadPart) {
	if !x.waiting.Load() {
		return
	}
	count, err := p.available(x.read.BytesMax - int(x.total.Load()) + p.counted)
	total := x.total.Add(int64(count - p.counted))
	if p.counted = count; err != nil || total >= int64(x.read.want()) {
		x.stop(s)
	}
}

// stop makes the read respond with what is there. here is the calling shard, or nil. It never calls Done itself, and has
// no effect after Done.
func (x *joined) stop(here *shard) {
	x.due.Store(true)
	x.interrupt(here)
}

func (x *joined) expire(s *shard) { x.stop(s) }

func (x *joined) interrupt(here *shard) {
	if x.waiting.Swap(false) {
		x.drop(here)
	}
}

// hold keeps the read from resuming until drop. It fails if that is too late.
func (x *joined) hold() bool {
	for {
		if n := x.holds.Load(); n == 0 || x.holds.CompareAndSwap(n, n+1) {
			return n > 0
		}
	}
}

// drop ends a hold. The last one queues the read to be resumed.
func (x *joined) drop(here *shard) {
	switch {
	case x.holds.Add(-1) > 0:
	case here != nil:
		here.joins.woken = append(here.joins.woken, x)
	case !x.read.state.lead.inbox.send(message{resume: x}):
		go x.resume(nil) // the caller of Cancel may hold a lock that Done takes
	}
}

// resume ends the wait and gathers.
func (x *joined) resume(here *shard) {
	x.read.state.lead.joins.remove(x)
	for i := range x.read.Parts {
		p := &x.read.Parts[i]
		p.Log.waiters.remove(p)
	}
	x.gather(here)
}

// noDeadline is joins.mu.checkAt while the timer is not set.
const noDeadline time.Duration = math.MaxInt64

// joins is a shard's share in the joined reads that wait.
type joins struct {
	shard   *shard
	created atomic.Uint32 // spreads reads over the leads
	woken   []*joined     // to be resumed once the shard has reported all changed logs
	held    []*ReadPart   // scratch of wake
	timer   timer

	mu struct {
		sync.Mutex
		deadlines timers
		// checkAt is when the shard looks at deadlines next. It stays when a read leaves, so a busy consumer costs one message
		// per Read.Wait instead of one per read.
		checkAt time.Duration
		stopped bool // no read may wait any more
	}
}

func (q *joins) init(s *shard) { q.shard, q.mu.checkAt = s, noDeadline }

// add enters the deadline of x, and reports whether it may wait. Any goroutine calls it, and later remove.
func (q *joins) add(x *joined) bool {
	deadline := x.read.state.deadline
	q.shard.counters.parked.Add(1)
	q.mu.Lock()
	q.mu.deadlines.set(&x.timer, deadline, x)
	earlier, stopped := deadline < q.mu.checkAt, q.mu.stopped
	q.mu.checkAt = min(q.mu.checkAt, deadline)
	q.mu.Unlock()
	if earlier {
		q.shard.inbox.send(message{deadline: true})
	}
	return !stopped
}

func (q *joins) remove(x *joined) {
	q.shard.counters.parked.Add(-1)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.deadlines.clear(&x.timer)
}

// arm sets the shard's timer after add has lowered checkAt.
func (q *joins) arm() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.checkAt != noDeadline {
		q.shard.timers.set(&q.timer, q.mu.checkAt, q)
	}
}

func (q *joins) expire(s *shard) { q.expireUntil(s.now) }

func (q *joins) expireUntil(now time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for x := q.mu.deadlines.expired(now); x != nil; x = q.mu.deadlines.expired(now) {
		x.expire(q.shard)
	}
	q.mu.checkAt = noDeadline
	if at, ok := q.mu.deadlines.next(); ok {
		q.mu.checkAt = at
		q.shard.timers.set(&q.timer, at, q)
	}
}

// stop ends the wait of the reads that the shard leads, now and from now on.
func (q *joins) stop() {
	q.mu.Lock()
	q.mu.stopped = true
	q.mu.Unlock()
	q.expireUntil(noDeadline)
}

// wake recounts the waiters of a log. REQUIRES: the change is published.
func (q *joins) wake(l *Log) {
	w := &l.waiters
	w.watchers.wake(l)
	if !w.some.Load() {
		return
	}
	w.mu.Lock()
	for p := w.parts.head; p != nil; p = p.next {
		if p.read.state.joined.hold() {
			q.held = append(q.held, p)
		}
	}
	w.mu.Unlock() // counting walks the tail, and event loops must not wait for that
	for _, p := range q.held {
		x := p.read.state.joined
		x.recount(q.shard, p)
		x.drop(q.shard)
	}
	clear(q.held)
	q.held = q.held[:0]
}

func (q *joins) resumeWoken() {
	for i := 0; i < len(q.woken); i++ {
		q.woken[i].resume(q.shard)
	}
	clear(q.woken)
	q.woken = q.woken[:0]
}

// Hasten answers every parked Read now, with what is there, and from now on
// parks none: a broker that stops owes its consumers their answers and has no
// time to wait for records.
func (e *Engine) Hasten(ctx context.Context) error {
	return e.callAll(ctx, func(_ *job, s *shard) error {
		reads := &s.reads
		reads.hasty = true
		s.joins.stop()
		for l := range s.logs.all {
			reads.shut(l)
		}
		return nil
	})
}
