package coord

import (
	"math"
	"slices"
	"time"

	"ringlog/internal/base/logqueue"
)

// worker runs the machines of some partitions on one goroutine.
type worker struct {
	*Runtime
	inbox inbox
	// traffic gets the counts that grow with every request. See Runtime.collect.
	traffic     *Metrics
	uncollected Metrics

	// What follows belongs to the loop.

	partitions  map[int32]*partition
	order       []*partition // by number
	dirty       []*partition // have stepped since they were last flushed
	nextTick    int          // index in order
	tokens      uint64       // the last one drawn
	effects     Effects      // of the step at hand
	now         int64        // of the turn at hand
	aheadMillis int64        // of now before Options.NowMillis, by jumps of the wall clock
	mayExpire   bool         // at now
	closed      bool

	_ [64]byte // keeps the next worker off this one's cache lines
}

func newWorker(r *Runtime, empty backlog) *worker {
	w := &worker{Runtime: r, traffic: &r.metrics, partitions: map[int32]*partition{}}
	if len(r.workers) > 1 {
		w.traffic = &w.uncollected
	}
	w.inbox.init(empty)
	return w
}

func (w *worker) stop() {
	for _, p := range slices.Clone(w.order) {
		w.resign(p.id, ErrNotCoordinator)
	}
	w.closed = true
}

// loop is the worker's goroutine: a turn takes all that came since the last one, so that under load
// many requests share an append.
func (w *worker) loop() {
	defer logqueue.FlushOnPanic()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		w.now = w.options.NowMillis() + w.aheadMillis
		w.followWall()
		events := w.inbox.take()
		for i := range events {
			w.handle(&events[i])
		}
		w.inbox.giveBack(events)
		w.tick()
		w.flush()
		if w.closed {
			return
		}
		timer.Reset(w.untilNext())
		select {
		case <-w.inbox.wake:
		case <-timer.C:
		}
	}
}

// clockSlackMillis is how far the wall clock may be off before the runtime follows it.
const clockSlackMillis = 60_000

// followWall has the time jump with the wall clock, and whatever waits for a time wait as long as before. Machines store times, and the next life of the
// broker holds them against its own clock.
func (w *worker) followWall() {
	wallMillis := w.now
	if w.mayExpire = true; w.options.Clock != nil {
		wallMillis, w.mayExpire = w.options.Clock()
	} else if w.options.WallMillis != nil {
		wallMillis = w.options.WallMillis()
	}
	jumpMillis := wallMillis - w.now
	if -clockSlackMillis <= jumpMillis && jumpMillis <= clockSlackMillis {
		return
	}
	w.aheadMillis += jumpMillis
	w.now += jumpMillis
	for _, p := range w.order {
		p.clockSet(jumpMillis)
	}
}

func (w *worker) handle(e *event) {
	if e.do != nil {
		e.do()
		return
	}
	p := w.partitions[e.question.partition]
	if p == nil {
		w.refuse(&e.question, ErrNotCoordinator)
		return
	}
	p.ask(e.question)
}

// refuse answers a question that no machine has seen.
func (w *worker) refuse(q *question, err error) {
	w.inbox.stepped()
	w.metrics.Refused.Add(1)
	q.done(nil, err)
}

// ticksPerTurnMax bounds the timer work that a request waits for. Machines that were loaded together also sweep together.
const ticksPerTurnMax = 4

// tick lets time pass for the machines that wait for it. Those beyond ticksPerTurnMax come first in the next turn.
func (w *worker) tick() {
	for visited, ticks := 0, 0; visited < len(w.order) && ticks < ticksPerTurnMax; visited++ {
		w.nextTick %= len(w.order)
		p := w.order[w.nextTick]
		if w.nextTick++; p.wakesMillis() <= w.now {
			ticks++
			p.tick()
		}
	}
}

// flush appends what the machines have made in this turn.
func (w *worker) flush() {
	for len(w.dirty) > 0 { // an append may fail at once and make others dirty
		p := w.dirty[len(w.dirty)-1]
		w.dirty = w.dirty[:len(w.dirty)-1]
		p.isDirty = false
		p.flush()
	}
}

// untilNext is how long nothing happens by itself.
func (w *worker) untilNext() time.Duration {
	next := int64(math.MaxInt64)
	for _, p := range w.order {
		next = min(next, p.wakesMillis())
	}
	if next == math.MaxInt64 {
		return time.Hour
	}
	wait := min(max(next-w.options.NowMillis()-w.aheadMillis, 0), time.Hour.Milliseconds())
	return time.Duration(wait) * time.Millisecond
}

func (w *worker) notify(body any) {
	for _, p := range w.order {
		p.notify(body)
	}
}

func (w *worker) lead(id, epoch int32) {
	if p := w.partitions[id]; p != nil {
		if p.epoch != epoch {
			p.leadAgain(epoch)
		}
		return
	}
	p := &partition{worker: w, id: id, epoch: epoch}
	w.partitions[id] = p
	at, _ := slices.BinarySearchFunc(w.order, id, comparePartition)
	w.order = slices.Insert(w.order, at, p)
	w.metrics.Partitions.Add(1)
	p.load()
}

func (w *worker) resign(id int32, err error) {
	p := w.partitions[id]
	if p == nil {
		return
	}
	p.drop(err)
	delete(w.partitions, id)
	at, _ := slices.BinarySearchFunc(w.order, id, comparePartition)
	w.order = slices.Delete(w.order, at, at+1)
	w.metrics.Partitions.Add(-1)
}

func comparePartition(p *partition, id int32) int { return int(p.id) - int(id) }
