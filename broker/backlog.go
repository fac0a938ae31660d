package broker

import (
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/meta"
)

// createsPerBatch is how many logs a cluster member creates before it applies newer metadata. Leader and ISR changes
// wait for one such batch at most.
const createsPerBatch = 256

// backlog tracks the logs whose creation is deferred. Their partitions are listed, and respond with ErrNotLeader.
type backlog struct {
	wake      chan struct{}
	logs      atomic.Int64              // the sum of deferred
	busySince atomic.Pointer[time.Time] // when the running batch began, or nil

	// The reconciler's mu guards the rest.
	deferred map[meta.TopicID]int
	queue    []meta.TopicID // oldest first; may include topics that are no longer in deferred
}

func (l *backlog) init() {
	l.wake, l.deferred = make(chan struct{}, 1), make(map[meta.TopicID]int)
}

func (l *backlog) begin() { l.busySince.Store(new(time.Now())) }
func (l *backlog) end()   { l.busySince.Store(nil) }

// setDeferred records how many logs of a topic are deferred.
func (l *backlog) setDeferred(id meta.TopicID, count int) {
	before := l.deferred[id]
	l.logs.Add(int64(count - before))
	if count == 0 {
		delete(l.deferred, id)
		return
	}
	if l.deferred[id] = count; before == 0 {
		l.queue = append(l.queue, id)
	}
	node.Signal(l.wake)
}

// createDeferred works off the backlog until the broker closes. Apply gets its turn between two batches.
func (r *reconciler) createDeferred() {
	for closing := r.broker.closing; closing.Err() == nil && node.Receive(closing, r.backlog.wake); {
		for closing.Err() == nil && r.createBatch() {
		}
	}
}

// createBatch creates the oldest deferred logs and reports whether more remain.
func (r *reconciler) createBatch() (more bool) {
	r.lockInTurn()
	defer r.mu.Unlock()
	l, image := &r.backlog, r.broker.Image()
	for len(l.queue) > 0 && l.deferred[l.queue[0]] == 0 {
		l.queue = l.queue[1:]
	}
	if len(l.queue) == 0 {
		return false
	}
	batch, added := r.newBatch(r.broker.closing, createsPerBatch), make(map[meta.TopicID]bool)
	batch.resumes = true
	for _, id := range l.queue {
		if batch.budget == 0 {
			break
		}
		if topic, ok := image.TopicByID(id); ok && l.deferred[id] > 0 && !added[id] {
			previous, _ := r.topic(topic)
			batch.add(previous, topic)
			added[id] = true
		}
	}
	batch.finish(image, nil)
	r.publish(image) // wakes those who wait for the logs
	return true
}

// Backlog is how far a broker is behind the metadata that it has received.
type Backlog struct {
	// Logs is how many logs it has yet to create in the background.
	Logs int
	// Busy is for how long it has been opening the logs of one change, during which it applies no other.
	Busy time.Duration
}

// Backlog returns the current backlog. It does not block.
func (b *Broker) Backlog() Backlog {
	l := &b.reconciler.backlog
	current := Backlog{Logs: int(l.logs.Load())}
	if since := l.busySince.Load(); since != nil {
		current.Busy = time.Since(*since)
	}
	if e := b.node.RealEngine; e != nil {
		current.Busy = e.Running(current.Busy)
	}
	return current
}
