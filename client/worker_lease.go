package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

// acksMax keeps an Acknowledge with the longest reasons within wire.ControlBytesMax.
const acksMax = 2048

// ErrUnconfirmed is wrapped by the [JobError] for a result that no broker has confirmed.
var ErrUnconfirmed = errors.New("may be delivered again")

// task is a locked job.
type task struct {
	job     Job
	id      recordID
	lease   *lease
	ctx     context.Context
	cancel  context.CancelCauseFunc
	renewAt time.Time // guarded by lease.mu
	ack     wire.Ack  // set by finish
}

// lease tracks the locks of one connection. The broker releases them when it closes, so results are never
// sent on another one. Renewals have their own goroutine, because results wait for a disk.
type lease struct {
	worker *worker
	conn   *conn
	// values is the parent of the tasks' contexts. It never ends, which spares it a list of them; see abortAll.
	values     context.Context
	hasResults signal
	lockChange signal
	// old says that the broker does not know wire.Exchange, and so not wire.Postpone either. It is set before the first job.
	old atomic.Bool

	mu       sync.Mutex
	held     map[recordID]*task // nil once the connection has failed
	finished []*task
	carrier  carrier
	lock     time.Duration
}

func newLease(w *worker, c *conn) *lease {
	l := &lease{worker: w, conn: c, hasResults: newSignal(), lockChange: newSignal(), held: map[recordID]*task{}, lock: time.Minute}
	l.carrier = newCarrier(l.hasResults)
	l.values = context.WithoutCancel(w.handling)
	w.conns.running.Go(func() {
		defer context.AfterFunc(w.handling, l.abortAll)()
		l.sendResults()
	})
	w.conns.running.Go(l.renewLocks)
	return l
}

// hold appends a task for each job. Every task must be finished.
func (l *lease) hold(tasks []*task, p wire.Partition, jobs []Job, lock time.Duration) []*task {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held == nil || len(jobs) == 0 {
		return tasks
	}
	if l.lock != lock {
		l.lock = lock
		l.lockChange.notify()
	}
	renewAt, aborted := time.Now().Add(lock/3), context.Cause(l.worker.handling)
	tasks = slices.Grow(tasks, len(jobs))
	for _, job := range jobs {
		t := &task{job: job, id: recordID{p, job.Offset}, lease: l, renewAt: renewAt}
		t.ctx, t.cancel = context.WithCancelCause(l.values)
		if aborted != nil {
			t.cancel(aborted)
		}
		if earlier := l.held[t.id]; earlier != nil { // its lock expired unnoticed
			earlier.cancel(ErrLockLost)
		}
		l.held[t.id], tasks = t, append(tasks, t)
	}
	l.worker.settling.Add(len(jobs))
	return tasks
}

// finish queues a handler's result, unless the lock is lost.
func (t *task) finish(result error) {
	l := t.lease
	t.ack = t.id.ack(result)
	t.cancel(nil)
	l.mu.Lock()
	held := l.held[t.id] == t
	if held {
		delete(l.held, t.id)
		if !l.carrier.keep(t) {
			l.sendSingly([]*task{t})
		}
	}
	l.mu.Unlock()
	if !held {
		t.settle(ErrLockLost)
	}
}

func (t *task) settle(err error) {
	if err != nil {
		t.report(fmt.Errorf("%w: %w", ErrUnconfirmed, err))
	}
	t.lease.worker.settling.Done()
}

func (t *task) report(err error) {
	t.lease.worker.report(&JobError{TopicPartition{t.job.Topic, t.job.Partition}, t.job.Offset, err})
}

// sendResults sends what has accumulated behind the previous request.
func (l *lease) sendResults() {
	stopping := l.worker.stopping.Done()
	for closed := false; !closed; {
		select {
		case <-stopping:
			stopping = nil
			l.requestConfirmations()
		case <-l.hasResults:
		case <-l.carrier.confirmDue.C:
			l.requestConfirmations()
			continue
		case <-l.conn.ctx.Done():
			closed = true
			l.loseAll()
		}
		l.mu.Lock()
		finished := append(l.finished, l.carrier.takeAccepted()...)
		l.finished = nil
		l.mu.Unlock()
		if len(finished) == 0 {
			continue
		}
		if err := l.worker.flush(l.spareTime()); err != nil {
			for _, t := range finished {
				if t.ack.Outcome != wire.Postpone {
					t.ack = t.id.ack(err)
				}
			}
		}
		l.send(finished, (*task).supportedAck, (*task).settle)
	}
}

// abortAll ends the contexts of the tasks when the worker's time to stop has run out.
func (l *lease) abortAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.held {
		t.cancel(context.Cause(l.worker.handling))
	}
}

func (l *lease) loseAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.held {
		t.cancel(cmp.Or(context.Cause(l.worker.handling), ErrLockLost))
	}
	l.held = nil
	l.sendSingly(l.carrier.takeAccepted())
	l.abandonTickets()
}

func (l *lease) renewLocks() {
	renewal := func(t *task) wire.Ack {
		return wire.Ack{Partition: t.id.partition, Offset: t.id.offset, Outcome: wire.Renew}
	}
	for !l.conn.failed() {
		due, next := l.dueForRenewal()
		l.send(due, renewal, l.renewed)
		select {
		case <-time.After(next):
		case <-l.lockChange:
		case <-l.conn.ctx.Done():
		}
	}
}

// dueForRenewal returns the tasks that have used a third of their lock, and when to look again.
func (l *lease) dueForRenewal() (due []*task, next time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for _, t := range l.held {
		if now.After(t.renewAt) {
			t.renewAt, due = now.Add(l.lock/3), append(due, t)
		}
	}
	return due, max(l.lock/10, time.Millisecond)
}

func (l *lease) renewed(t *task, err error) {
	switch {
	case errors.Is(err, ErrLockLost), errors.Is(err, wire.CodeNotLeader):
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.held[t.id] == t {
			delete(l.held, t.id)
			t.cancel(ErrLockLost)
		}
	case err != nil && !l.conn.failed():
		t.report(fmt.Errorf("cannot renew the lock: %w", err))
	}
}

// spareTime is how long a result or a renewal may be delayed without risking a lock.
func (l *lease) spareTime() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lock / 3
}

// send acknowledges tasks and calls done for each. It repeats what the broker has turned away for the moment.
func (l *lease) send(tasks []*task, ackOf func(*task) wire.Ack, done func(*task, error)) {
	client := l.worker.client
	deadline := time.Now().Add(min(l.spareTime(), client.config.RetryTimeout))
	var retries backoff
	for len(tasks) > 0 {
		var again []*task
		var cause error
		for chunk := range slices.Chunk(tasks, acksMax) {
			codes, err := l.acknowledge(chunk, ackOf)
			for i, t := range chunk {
				result, temporary := err, retriable(err)
				if err == nil && codes[i] != 0 { // the other retriable codes mean that the lock is gone
					result, temporary = codes[i], codes[i] == wire.CodeUnavailable || codes[i] == wire.CodeNotCoordinator
				}
				if temporary && !l.conn.failed() && time.Now().Before(deadline) {
					again, cause = append(again, t), result
				} else {
					done(t, result)
				}
			}
		}
		tasks = again
		if len(tasks) > 0 {
			pacing.Sleep(l.conn.ctx, min(retries.next(client.metadata.current.Load(), time.Now(), cause), time.Until(deadline)))
		}
	}
}

// acknowledge makes one attempt, and returns a code for each task.
func (l *lease) acknowledge(tasks []*task, ackOf func(*task) wire.Ack) ([]wire.Code, error) {
	request := &wire.Acknowledge{Group: l.worker.config.Group, Records: make([]wire.Ack, len(tasks))}
	for i, t := range tasks {
		request.Records[i] = ackOf(t)
	}
	var response wire.Acknowledged
	err := l.conn.call(l.conn.ctx, wire.KindAcknowledge, request, &response)
	if err == nil && len(response.Codes) != len(tasks) {
		err = wire.ErrMalformed
	}
	return response.Codes, err
}
