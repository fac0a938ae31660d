package queue

// How fetches wait for a partition. No event wakes more of them than it has records for.
//
// A fetch that locks records stands in a line, and only the first one reads and acquires. A worker that frees locks
// therefore cannot take them again ahead of those that have no work. When the first one leaves, the next gets its turn.
//
// A worker with several leaders cannot wait like that, because each leader could give it as many jobs as it has room
// for. It watches instead (Request.Watch). If no locking fetch waits, the partition offers its available records to
// the oldest watches, which end. An offer locks nothing. It only keeps later watches from being woken for the same
// records, until the session's next fetch, its end, or offerMillis. That fetch does not wait, and passes the line.
//
// One read of the engine tells the partition that its log has grown, however many fetches wait.

import (
	"math"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/group/share"
)

const (
	// offerMillis is how long a worker has to respond to an offer before its records are offered to others too.
	offerMillis = 100
	// spareOffersMax bounds waiting.spareOffers.
	spareOffersMax = 1024
)

// waiting has the fetches that wait for a share-partition. It is guarded by sharePartition.mu.
type waiting struct {
	// starting wait for the load or for their barrier.
	starting, fetches, watches line
	// offers are ordered by age.
	offers []offer
	// spareOffers is how many more watches are woken when an offer lapses. It doubles each time, so that many frozen
	// workers delay a job by few periods.
	spareOffers int
	// logRead waits for the log to grow, or is nil.
	logRead *engine.Read
}

type offer struct {
	holder      share.Holder
	records     int64
	untilMillis int64
}

// line is a list of visits in order of arrival.
type line struct{ head, tail *shareVisit }

// join moves v to the end of l, unless it is in l.
func (l *line) join(v *shareVisit) {
	if v.line == l {
		return
	}
	v.unlink()
	v.line, v.previous = l, l.tail
	if l.tail == nil {
		l.head = v
	} else {
		l.tail.next = v
	}
	l.tail = v
}

func (v *shareVisit) unlink() {
	if v.line == nil {
		return
	}
	if v.previous == nil {
		v.line.head = v.next
	} else {
		v.previous.next = v.next
	}
	if v.next == nil {
		v.line.tail = v.previous
	} else {
		v.next.previous = v.previous
	}
	v.line, v.previous, v.next = nil, nil, nil
}

// signal makes the fetch visit the partition again.
func (v *shareVisit) signal() {
	v.due.Store(true)
	node.Signal(v.fetch.woken)
}

func (l *line) signal() {
	for v := l.head; v != nil; v = v.next {
		v.signal()
	}
}

func (w *waiting) signalAll() {
	w.starting.signal()
	w.fetches.signal()
	w.watches.signal()
}

// awaited reports whether a fetch or a watch waits for records.
func (w *waiting) awaited() bool { return w.fetches.head != nil || w.watches.head != nil }

// first returns the locking fetch whose turn it is, or nil. REQUIRES: mu is held.
func (p *sharePartition) first() *shareVisit {
	v := p.fetches.head
	for v != nil && p.state.Occupied(v.fetch.session.holder) {
		v = v.next
	}
	return v
}

// leave takes a visit out of its line, and passes on its turn. REQUIRES: mu is held.
func (p *sharePartition) leave(v *shareVisit) {
	v.unlink()
	if v.hasTurn {
		v.hasTurn = false
		p.wake()
	}
}

// wake tells as many waiting fetches as it takes that records are available. REQUIRES: mu is held.
func (p *sharePartition) wake() {
	if !p.awaited() || p.ctx.Err() != nil {
		return
	}
	_, log, err := p.service.ledPartition(p.id, p.leaderEpoch)
	if err != nil {
		p.signalAll()
		return
	}
	end := p.readableEnd(log.Frontiers())
	if !p.hasRecords(log, end) {
		return
	}
	if v := p.first(); v != nil {
		v.hasTurn = true
		v.signal()
		return
	}
	var offered int64
	for _, o := range p.offers {
		offered += o.records
	}
	for records := p.state.Available(p.scanStart(), end, math.MaxInt32) - offered; records > 0; {
		taken := p.offer(records)
		if taken == 0 {
			return
		}
		records -= taken
	}
	p.readLog(log, end) // the watches that are left get the next records
}

// hasRecords reports whether a scan has something to do. If only the end of the log prevents that, it has the partition
// woken when the log grows. REQUIRES: p is locked and ready.
func (p *sharePartition) hasRecords(log *engine.Log, end int64) bool {
	if _, ok := p.state.Want(p.scanStart(), end); ok { // only with the true end do due jobs not wait for new ones
		return true
	}
	offset, ok := p.state.Want(p.scanStart(), math.MaxInt64)
	if ok && offset >= end {
		p.readLog(log, end)
	}
	return ok && offset < end
}

// offer ends the oldest watch that can use records, and returns how many of them it stands for. REQUIRES: mu is held.
func (p *sharePartition) offer(records int64) int64 {
	for v := p.watches.head; v != nil; v = v.next {
		f := v.fetch
		if p.state.Occupied(f.session.holder) || !f.offeredBy.CompareAndSwap(nil, p) {
			continue
		}
		records = min(records, f.request.Records)
		p.offers = append(p.offers, offer{f.session.holder, records, p.service.Now() + offerMillis})
		v.unlink()
		v.signal()
		return records
	}
	return 0
}

// withdrawOffer offers to others what a session has not taken.
func (p *sharePartition) withdrawOffer(holder share.Holder) {
	defer p.unlock()
	if p.lock() {
		p.offers = slices.DeleteFunc(p.offers, func(o offer) bool { return o.holder == holder })
		p.spareOffers = 0
		p.wake()
	}
}

// lapseOffers drops the offers to which no worker has responded. REQUIRES: p is locked and ready.
func (p *sharePartition) lapseOffers() {
	now, before := p.service.Now(), len(p.offers)
	p.offers = slices.DeleteFunc(p.offers, func(o offer) bool { return o.untilMillis <= now || o.untilMillis > now+offerMillis })
	if len(p.offers) == before {
		return
	}
	p.wake()
	if len(p.offers) == 0 { // others have taken the records
		p.spareOffers = 0
		return
	}
	for range p.spareOffers {
		p.offer(1)
	}
	p.spareOffers = min(2*p.spareOffers+1, spareOffersMax)
}

// readLog calls wake when the log has grown beyond end. REQUIRES: p is locked and ready.
func (p *sharePartition) readLog(log *engine.Log, end int64) {
	if p.logRead != nil || !p.awaited() {
		return
	}
	part := engine.ReadPart{Log: log, Offset: end, BytesMax: 1, Bound: engine.BoundCommitted}
	if p.config.ReadCommitted {
		part.Bound = engine.BoundStable
	}
	p.logRead = &engine.Read{Parts: []engine.ReadPart{part}, BytesMax: 1, BytesMin: 1, Wait: shareCheckInterval, Aside: true,
		Done: func(read *engine.Read) { go p.onLogRead(read) }}
	p.service.Engine.Read(p.logRead)
}

// cancelLogRead REQUIRES: mu is held.
func (p *sharePartition) cancelLogRead() {
	if p.logRead != nil {
		p.service.Engine.Cancel(p.logRead)
	}
}

func (p *sharePartition) onLogRead(read *engine.Read) {
	if part := &read.Parts[0]; part.Err != nil || part.Bytes == 0 {
		// After an error, and during a shutdown, the next read would not wait either.
		node.Receive(p.ctx, time.After(node.EmptyAnswerPause))
	}
	ready := p.lock()
	defer p.unlock()
	p.logRead = nil
	read.Release()
	if ready {
		p.wake()
	}
}
