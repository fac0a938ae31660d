package engine

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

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
