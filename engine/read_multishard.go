package engine

import "sync/atomic"

// legPartsKeptMax is the number of parts up to which a Read keeps its legs for its next use.
const legPartsKeptMax = 4096

// joined serves a Read whose parts lie on several shards. It involves only the shards that have a ready part: one for
// which the log's published state shows records or an error. Each gets a Read of those parts, called a leg.
//
//	Engine.Read ─┬─ a part is ready, or no time to wait ─▶ gather ─▶ Done
//	             │                                         ▲    │ too little
//	             └─▶ wait (read_multishard_wait.go) ──────────────────┘    └─▶ wait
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
