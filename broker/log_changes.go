package broker

import (
	"context"
	"errors"
	"sync"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/meta"
)

const (
	// logChangeWait is how long a batch waits while none of its logs becomes ready. The others then finish in the background.
	logChangeWait = time.Second
	// lateChangesMax bounds the changes that run in the background.
	lateChangesMax = 4 * logChangesParallel
)

// errDiskStalled is the error of a log that waits for a disk which has not responded for engine.SlowAfter.
var errDiskStalled = errors.New("broker: the log's disk is not responding")

// logChange opens or creates one log. Its result is valid once done is closed.
type logChange struct {
	id   engine.LogID
	run  func() (*engine.Log, error)
	at   *node.PartitionLog // written only by the batch
	log  *engine.Log
	err  error
	done chan struct{}
}

// lateChanges has the changes that outlasted their batch, so that a hung disk delays no other metadata change.
type lateChanges struct {
	wake chan struct{}
	// topics have logs that wait for a change or its disk. The reconciler's mu guards it.
	topics map[meta.TopicID]bool

	mu      sync.Mutex
	running map[engine.LogID]*logChange
	failed  map[engine.LogID]error // until the next batch with that log takes the error
}

func (l *lateChanges) init() {
	l.wake, l.topics = make(chan struct{}, 1), make(map[meta.TopicID]bool)
	l.running, l.failed = make(map[engine.LogID]*logChange), make(map[engine.LogID]error)
}

// isRunning reports whether a log is being opened or created in the background.
func (l *lateChanges) isRunning(id engine.LogID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running[id] != nil
}

// takeError returns why the late change of a log has failed, once.
func (l *lateChanges) takeError(id engine.LogID) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.failed[id]
	delete(l.failed, id)
	return err
}

// detach lets a change finish in the background.
func (r *reconciler) detach(change *logChange) {
	l := &r.late
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running[change.id] = change
	go func() {
		<-change.done
		l.mu.Lock()
		defer l.mu.Unlock()
		if delete(l.running, change.id); change.err != nil {
			l.failed[change.id] = change.err
		}
		node.Signal(l.wake)
	}()
}

// mustWait reports whether a change of the log would queue up behind a late one.
func (r *reconciler) mustWait(id engine.LogID) bool {
	l := &r.late
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.running) == 0 {
		return false
	}
	if l.running[id] != nil {
		return true
	}
	disk, placed := r.broker.node.PlacedOn(id)
	if !placed {
		return len(l.running) >= lateChangesMax
	}
	for other := range l.running {
		if r.broker.node.DiskOf(other) == disk {
			return true
		}
	}
	return false
}

// postpone marks a log as waiting for its disk. Once the disk is stalled the log counts as offline, so that its replica
// leaves the ISR.
func (r *reconciler) postpone(id engine.LogID, at *node.PartitionLog) {
	at.Late = true
	if disk, placed := r.broker.node.PlacedOn(id); placed && r.broker.node.Disks()[disk].Stalled {
		at.Err = errDiskStalled
	} else {
		at.Deferred = true
	}
}

// untilStalled returns a context that ends when the log's disk is stalled, if the broker has other disks to attend to.
func (b *Broker) untilStalled(ctx context.Context, id engine.LogID) (context.Context, context.CancelFunc) {
	disk, placed := b.node.PlacedOn(id)
	if !placed || len(b.node.Disks()) == 1 {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var check func()
	check = func() {
		if b.node.Disks()[disk].Stalled {
			cancel(errDiskStalled)
		} else if ctx.Err() == nil {
			time.AfterFunc(logChangeWait, check)
		}
	}
	check()
	return ctx, func() { cancel(nil) }
}

// finishLate applies topics again when their late changes have ended, until the broker closes.
func (r *reconciler) finishLate() {
	var again <-chan time.Time
	for closing := r.broker.closing; ; {
		select {
		case <-closing.Done():
			return
		case <-r.late.wake:
		case <-again:
		}
		if again = nil; r.retryLate() {
			again = time.After(logChangeWait)
		}
	}
}

// retryLate reports whether logs are still waiting.
func (r *reconciler) retryLate() (waiting bool) {
	r.lockInTurn()
	defer r.mu.Unlock()
	image, batch := r.broker.Image(), r.newBatch(r.broker.closing, r.createBudget())
	for id := range r.late.topics {
		if topic, ok := image.TopicByID(id); ok {
			previous, _ := r.topic(topic)
			batch.add(previous, topic)
		} else {
			delete(r.late.topics, id)
		}
	}
	batch.finish(image, nil)
	r.publish(image) // wakes those who wait for the logs
	if len(r.late.topics) == 0 {
		r.late.mu.Lock()
		defer r.late.mu.Unlock()
		clear(r.late.failed) // of deleted logs
	}
	return len(r.late.topics) > 0
}
