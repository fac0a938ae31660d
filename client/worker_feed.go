package client

import (
	"errors"
	"fmt"
	"slices"
	"time"

	wire "ringlog/internal/nativewire"
)

const (
	acquireWait = 5 * time.Second
	// demandCheck is how often a waiting Acquire is checked for still being wanted.
	demandCheck = 100 * time.Millisecond
	// failedFeedPause follows an error that a retry is unlikely to cure.
	failedFeedPause = time.Second
)

// demand is what a feed should acquire.
type demand struct {
	partitions []wire.Partition
	jobs       int // 0: nothing until changed is closed
	changed    <-chan struct{}
}

func (w *worker) demand(address string) demand {
	w.mu.Lock()
	defer w.mu.Unlock()
	d := demand{w.routes[address], w.config.Concurrency + w.config.Prefetch - w.open, w.changed}
	if len(d.partitions) == 0 || d.jobs <= w.config.Prefetch/2 || w.flushOverdue || w.stopping.Err() != nil {
		d.jobs = 0
	}
	return d
}

// feed locks jobs on one broker until the worker stops.
func (w *worker) feed(address string) {
	var locks *lease
	var stall stallTimer
	var retries backoff
	for w.stopping.Err() == nil {
		d := w.demand(address)
		if d.jobs == 0 {
			select {
			case <-d.changed:
			case <-w.stopping.Done():
			}
			continue
		}
		if locks == nil || locks.conn.failed() {
			conn, err := w.conns.get(address)
			if err != nil {
				w.fail(err)
				return
			}
			locks = newLease(w, conn)
		}
		response, err := w.acquire(locks.conn, d)
		var delay time.Duration
		if err != nil {
			delay = w.backoffAfter(err)
		} else {
			delay = w.dispatch(locks, response)
		}
		cause := retriedError(response, err)
		if cause == nil {
			stall = stallTimer{}
		} else if stall.failed(time.Now(), w.client.config.RetryTimeout) {
			w.report(fmt.Errorf("still trying to get jobs from %s: %w", address, cause))
		}
		if delay == 0 {
			retries = backoff{}
			continue
		}
		pause(w.stopping, max(delay, retries.next(w.client.metadata.current.Load(), time.Now(), cause)))
	}
}

// retriedError returns the first retriable error of an Acquire or of its partitions.
func retriedError(response *wire.Acquired, err error) error {
	if retriable(err) {
		return err
	}
	for i := range response.Deliveries {
		if code := response.Deliveries[i].Code; code.Retriable() {
			return code
		}
	}
	return nil
}

// acquire ends its wait at the broker once the demand is gone, so that other workers get the next job. It
// never abandons the response, whose jobs would lose an attempt.
func (w *worker) acquire(c *conn, d demand) (*wire.Acquired, error) {
	var response wire.Acquired
	request := &wire.Acquire{Group: w.config.Group, RecordsMax: int32(d.jobs), WaitMillis: int32(acquireWait.Milliseconds()), Partitions: d.partitions}
	done := make(chan error, 1)
	go func() { done <- c.call(c.ctx, wire.KindAcquire, request, &response) }()
	for {
		select {
		case err := <-done:
			return &response, err
		case <-time.After(demandCheck):
		}
		if now := w.demand(c.address); now.jobs == 0 || !slices.Equal(now.partitions, d.partitions) {
			_ = c.call(c.ctx, wire.KindAcquire, &wire.Acquire{Group: w.config.Group}, new(wire.Acquired)) // a failure also ends the request above
		}
	}
}

// dispatch hands the jobs of a response to the handlers and returns how long the feed should pause.
func (w *worker) dispatch(locks *lease, response *wire.Acquired) (backoff time.Duration) {
	var tasks []*task
	for i := range response.Deliveries {
		d := &response.Deliveries[i]
		lock := time.Duration(response.LockMillis) * time.Millisecond
		jobs, undecodable, err := decodeJobs(d)
		if err != nil {
			err = fmt.Errorf("%w: cannot decode a batch of jobs: %w", ErrCorrupt, err)
			for _, t := range locks.hold(d.Partition, undecodable, lock) {
				t.finish(err) // a failure, so that the job dies in the end, with this reason
			}
		} else if d.Code != 0 {
			err = d.Code
		}
		if err != nil && d.Topic != "" {
			err = &PartitionError{TopicPartition{d.Topic, d.Partition.Number}, err}
		}
		if err != nil {
			backoff = max(backoff, w.backoffAfter(err))
		}
		tasks = append(tasks, locks.hold(d.Partition, jobs, lock)...)
	}
	if len(tasks) == 0 {
		return backoff
	}
	w.mu.Lock()
	w.open += len(tasks)
	w.mu.Unlock()
	for _, t := range tasks {
		w.tasks <- t
	}
	return 0
}

// backoffAfter deals with an error of Acquire and returns how long to wait before the next.
func (w *worker) backoffAfter(err error) time.Duration {
	switch {
	case errors.Is(err, ErrDenied), errors.Is(err, ErrUnsupported), errors.Is(err, ErrClosed):
		w.fail(err)
	case retriable(err) && !errors.Is(err, ErrStorage):
		w.client.metadata.invalidate()
		return retryBackoff
	default:
		w.report(err)
	}
	return failedFeedPause
}
