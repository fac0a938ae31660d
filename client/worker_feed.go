package client

// A worker reads all partitions of its topics, with one feed for each of their leaders.
//
// A feed that is alone waits at its broker with a request that locks jobs. With several, each broker could then fill the
// whole worker. So they watch, which locks nothing, and a broker offers its jobs to as many watches as it takes. The feed
// then reserves room in the worker's budget and locks jobs without waiting, until its broker has no more.
//
//	watch ──offered──▶ in line for room ──reserved──▶ lock ──got all it asked for──▶ in line
//	  ▲                (declines the offer meanwhile)   │
//	  └──────────────────────got fewer──────────────────┘
//
// Brokers up to 0.9.0 cannot watch. With several leaders, their feeds poll.

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

const (
	// acquireWait leaves room for untilAligned below the 20 s that a broker allows.
	acquireWait = 20*time.Second - alignmentStep
	// requestCheck is the period in which a request that should have ended is checked.
	requestCheck = 100 * time.Millisecond
	// silentChecksMax is after how many periods without a byte from a broker its room goes to other feeds.
	silentChecksMax = 10
	// failedFeedPause follows an error that a retry is unlikely to cure.
	failedFeedPause = time.Second
	// pollWait lets a request to an old broker wait for its turn, and pollPause follows one that found nothing.
	pollWait, pollPause = 10 * time.Millisecond, 250 * time.Millisecond
)

// jobFeed locks jobs on one broker. Only its goroutine uses the fields after changed.
type jobFeed struct {
	worker  *worker
	address string
	// partitions are guarded by worker.mu. The slice is replaced, never modified.
	partitions []wire.Partition
	changed    signal

	locks *lease
	check *time.Timer
	// hasJobs says that the broker probably has jobs, and offered that it keeps them from other watches.
	hasJobs, offered bool
	// failing are left out of requests until retryAt, so that they do not hold up the other partitions.
	failing []wire.Partition
	retryAt time.Time
	stall   stallTimer
	retries backoff
}

// feedStep is the next request of a feed.
type feedStep struct {
	mode       wire.ExchangeMode
	partitions []wire.Partition // all of the feed's
	jobs       int              // 0: none until the feed is notified
	reserved   int
	wait       time.Duration
}

// run locks jobs until the worker stops.
func (f *jobFeed) run() {
	w := f.worker
	f.check = time.NewTimer(requestCheck)
	defer f.check.Stop()
	for w.stopping.Err() == nil {
		s := f.plan()
		if s.jobs > 0 {
			f.offered = false
			f.request(&s)
			continue
		}
		f.decline()
		select {
		case <-f.changed:
		case <-w.stopping.Done():
		}
	}
	f.decline()
}

func (f *jobFeed) decline() {
	if f.offered {
		f.offered = false
		f.locks.interrupt(func() {})
	}
}

func (f *jobFeed) plan() feedStep {
	w := f.worker
	w.mu.Lock()
	defer w.mu.Unlock()
	s := feedStep{partitions: f.partitions}
	alone, idle := w.leaders == 1, len(f.partitions) == 0 || w.flushOverdue
	if (idle || !alone && !f.hasJobs) && w.budget.leave(f) {
		w.wakeFeeds()
	}
	switch {
	case idle, w.handlersAreBehind():
	case !alone && !f.hasJobs:
		s.mode, s.jobs, s.wait = wire.ModeWatch, w.budget.wanted(), acquireWait
	default:
		s.reserved = w.budget.reserve(f)
		s.jobs = s.reserved
		if alone {
			s.wait = acquireWait
		}
	}
	return s
}

// waitIsWanted reports whether a request that waits at the broker should go on.
func (f *jobFeed) waitIsWanted(s *feedStep) (wanted, urgent bool) {
	w := f.worker
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopping.Err() != nil || w.flushOverdue || !slices.Equal(f.partitions, s.partitions) || s.mode == wire.ModeLock && w.leaders > 1 {
		return false, true
	}
	// A watch outlasts a short job, which saves two requests.
	return s.mode == wire.ModeLock || w.budget.wanted() > 0, false
}

// request carries out a step, and pauses if it fails.
func (f *jobFeed) request(s *feedStep) {
	w := f.worker
	request := &wire.Exchange{Mode: s.mode, Acquire: wire.Acquire{Group: w.config.Group, RecordsMax: int32(s.jobs), Partitions: s.partitions}}
	wait := s.wait
	if wait > 0 {
		wait = untilAligned(time.Now(), wait)
	}
	if len(f.failing) > 0 && !time.Now().Before(f.retryAt) {
		f.failing = nil
	}
	skips := len(f.failing) > 0
	if skips {
		request.Partitions = slices.DeleteFunc(slices.Clone(s.partitions), func(p wire.Partition) bool { return slices.Contains(f.failing, p) })
		wait = min(wait, time.Until(f.retryAt)+time.Millisecond)
	}
	if len(request.Partitions) == 0 {
		w.admit(s.reserved, 0)
		pacing.Sleep(w.stopping, time.Until(f.retryAt))
		return
	}
	if f.locks == nil || f.locks.conn.failed() {
		conn, err := w.conns.get(f.address)
		if err != nil {
			w.admit(s.reserved, 0)
			w.fail(err)
			return
		}
		f.locks = newLease(w, conn)
	}
	old := f.locks.old.Load()
	if old && s.mode == wire.ModeWatch {
		pacing.Sleep(w.stopping, jitter(pollPause))
		f.hasJobs = true
		return
	}
	if old {
		wait = max(wait, pollWait)
	}
	request.WaitMillis = int32(max(wait, 0).Milliseconds())
	response, err := f.call(s, request)
	if err != nil {
		w.admit(s.reserved, 0)
		if !old && errors.Is(err, ErrUnsupported) {
			f.locks.old.Store(true)
		} else {
			f.hasJobs = false
			pacing.Sleep(w.stopping, f.noteFailure(err, w.backoffAfter(err)))
		}
		return
	}
	jobs, errs := f.dispatch(s, &response.Acquired)
	f.offered = response.Offered == 1
	f.hasJobs = f.offered || jobs == s.jobs || old && jobs > 0
	var delay time.Duration
	var cause error
	for _, err := range errs {
		delay = max(delay, w.backoffAfter(err))
		if cause == nil || retriable(err) {
			cause = err
		}
	}
	if cause != nil {
		f.retryAt = time.Now().Add(f.noteFailure(cause, delay))
	} else if !skips {
		f.stall, f.retries = stallTimer{}, backoff{}
	}
}

// noteFailure reports a retriable error that has lasted, and returns the delay before the retry.
func (f *jobFeed) noteFailure(cause error, delay time.Duration) time.Duration {
	client := f.worker.client
	if retriable(cause) && f.stall.failed(time.Now(), client.config.RetryTimeout) {
		f.worker.report(fmt.Errorf("still trying to get jobs from %s: %w", f.address, cause))
	}
	return max(delay, f.retries.next(client.metadata.current.Load(), time.Now(), cause))
}

// call sends a request, and ends its wait at the broker once that is not wanted. It never abandons a response that may
// have jobs, which would lose an attempt. If the broker stays silent, it gives up the step's reservation.
func (f *jobFeed) call(s *feedStep, request *wire.Exchange) (*wire.Exchanged, error) {
	w, locks := f.worker, f.locks
	response, done := locks.exchange(request, f.hasJobs && s.mode == wire.ModeLock)
	var check <-chan time.Time
	var interrupting atomic.Bool
	interrupt := func() { // repeated, because it can overtake the request
		if !interrupting.Swap(true) {
			locks.interrupt(func() { interrupting.Store(false) })
		}
	}
	defer f.check.Stop()
	stopping, reads, silentChecks := w.stopping.Done(), locks.conn.reads.Load(), 0
	for wanted, urgent := s.wait > 0, false; ; {
		if wanted {
			check, silentChecks = nil, 0
		} else if check == nil {
			f.check.Reset(requestCheck)
			check = f.check.C
			if urgent {
				interrupt()
			}
		}
		select {
		case err := <-done:
			return response, err
		case <-f.changed:
		case <-stopping:
			if stopping = nil; s.mode == wire.ModeWatch {
				interrupt()
				return new(wire.Exchanged), nil
			}
		case <-check:
			if check = nil; s.wait > 0 {
				interrupt()
			}
			if now := locks.conn.reads.Load(); now != reads {
				reads, silentChecks = now, 0
			} else if silentChecks++; silentChecks == silentChecksMax && !locks.old.Load() { // an old broker cannot take jobs back
				w.admit(s.reserved, 0)
				s.reserved = 0
			}
		}
		if s.wait > 0 {
			wanted, urgent = f.waitIsWanted(s)
		}
	}
}

// dispatch hands the jobs of a response to the handlers. It returns their number, and the errors of partitions.
func (f *jobFeed) dispatch(s *feedStep, response *wire.Acquired) (count int, errs []error) {
	w, lock := f.worker, time.Duration(response.LockMillis)*time.Millisecond
	var tasks []*task
	for i := range response.Deliveries {
		d := &response.Deliveries[i]
		jobs, undecodable, err := decodeJobs(d)
		if err != nil {
			err = fmt.Errorf("%w: cannot decode a batch of jobs: %w", ErrCorrupt, err)
			for _, t := range f.locks.hold(nil, d.Partition, undecodable, lock) {
				t.finish(err) // a failure, so that the job dies in the end, with this reason
			}
		} else if d.Code != 0 {
			err = d.Code
		}
		if err != nil && d.Topic != "" {
			err = &PartitionError{TopicPartition{d.Topic, d.Partition.Number}, err}
		}
		if err != nil {
			errs = append(errs, err)
		}
		if err != nil && len(jobs) == 0 {
			f.failing = append(f.failing, d.Partition)
		}
		tasks = f.locks.hold(tasks, d.Partition, jobs, lock)
	}
	admitted := w.admit(s.reserved, len(tasks))
	for _, t := range tasks[:admitted] {
		w.tasks <- t
	}
	for _, t := range tasks[admitted:] {
		t.finish(errNotBegun)
	}
	return len(tasks), errs
}

// admit is budget.admit.
func (w *worker) admit(reserved, jobs int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	jobs = w.budget.admit(reserved, jobs)
	w.queued.Add(int64(jobs))
	if w.leaders > 1 || jobs < reserved {
		w.wakeFeeds()
	}
	return jobs
}

// handlersAreBehind reports whether enough jobs wait for a handler. Without Prefetch they begin at once, and waiting for
// that lets one request replace all the short ones.
func (w *worker) handlersAreBehind() bool { return w.queued.Load() > int64(w.budget.refill) }

// backoffAfter deals with an error of a request for jobs and returns how long to wait before the next.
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
