package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/group/share"
	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

// workerJobsMax bounds Concurrency and Prefetch.
const workerJobsMax = 100_000

// WorkerConfig configures [Client.Work].
type WorkerConfig struct {
	// Group is the share group. Its settings decide where it starts, and how often and how soon a job is retried.
	// By default, a queue that Work creates starts at the beginning, reads committed records and backs off.
	Group  string
	Topics []string
	// Concurrency is how many handlers run at a time. Default 1.
	Concurrency int
	// Prefetch is how many more jobs may be locked ahead of the handlers. It speeds up short jobs, but other
	// workers cannot take them. Default 0.
	Prefetch int
	// StopTimeout is how long running jobs may go on after the context of Work has ended. Default 10 s.
	// A handler that then returns its context's error uses no attempt of its job.
	// If a handler then ignores its context, Work gives its job back and returns ErrTimeout without waiting for it.
	StopTimeout time.Duration
	// Flush, if set, makes the work of finished handlers durable. It runs before each batch of results is sent, so
	// that many jobs share one fsync. If it fails, Work returns its error and the unsent jobs are retried.
	// It runs concurrently with handlers, also with a Concurrency of 1, so a buffer that they share needs a mutex.
	// While a call has taken more than a third of the lock duration, the worker locks no more jobs.
	// After StopTimeout, Work waits a second for a call, and then returns ErrTimeout.
	Flush func() error
	// OnError receives the errors that Work survives, such as an unconfirmed result, after which a job may be
	// delivered again. It may be called concurrently. By default they go to Config.Logger, as they do while a call
	// has taken longer than Config.BrokerTimeout.
	OnError func(error)
}

// worker is one call of Work. A heartbeat loop keeps it in its group, one feed per leader locks jobs, and
// Concurrency goroutines run them.
type worker struct {
	client   *Client
	config   WorkerConfig
	conns    *pool
	stopping context.Context // ends when no more jobs are to be locked
	stop     context.CancelCauseFunc
	handling context.Context // ends the handlers' contexts
	tasks    chan *task
	queued   atomic.Int64 // tasks that no handler has taken
	feeding  sync.WaitGroup
	settling sync.WaitGroup // tasks whose result is neither confirmed nor given up

	overdueOnErrors atomic.Int64 // calls that the worker no longer waits for

	flushing waitLock
	flushErr error // stays, because a later fsync does not repeat the failure

	mu           sync.Mutex
	topics       [][16]byte          // to which the coordinator has subscribed the worker
	feeds        map[string]*jobFeed // by leader address; a feed stays when it has no partitions
	leaders      int                 // the feeds that have partitions
	leaderless   bool                // some partition has no feed
	budget       budget
	failure      error
	flushOverdue bool // no more jobs are locked until Flush returns
}

// Work joins a share group and calls handler for each job, until ctx ends or an error such as ErrDenied makes
// further work impossible. It renews the locks of running jobs and survives broker failures. Delivery is at
// least once. After ctx has ended, Work finishes the running jobs and gives back the others, which uses none of
// their attempts. It waits for the brokers to confirm the results and returns nil.
// [Client.Close] stops it in the same way, and it then returns ErrClosed.
func (c *Client) Work(ctx context.Context, config WorkerConfig, handler Handler) error {
	if err := config.normalize(); err != nil || handler == nil {
		return fmt.Errorf("%w: %w", ErrInvalidRequest, cmp.Or(err, errors.New("the handler is nil")))
	}
	defer c.metadata.hold(config.Topics...)()
	for _, name := range config.Topics {
		if _, err := c.topic(ctx, name); ctx.Err() != nil {
			return nil
		} else if err != nil {
			return err
		}
	}
	connected, disconnect := context.WithCancelCause(c.ctx)
	w := &worker{client: c, config: config, tasks: make(chan *task, config.Concurrency+config.Prefetch), feeds: map[string]*jobFeed{}, budget: newBudget(&config)}
	w.conns = newPool(connected, c, c.metadata.onPush)
	w.conns.separatesCalls = false // renewals share the connection of their jobs anyway, and are more urgent than heartbeats
	defer w.conns.wait()
	defer disconnect(ErrClosed)
	w.stopping, w.stop = context.WithCancelCause(ctx)
	defer w.stop(nil)
	var abort context.CancelCauseFunc
	w.handling, abort = context.WithCancelCause(context.WithoutCancel(ctx))
	defer abort(ErrClosed)
	w.flushing = newWaitLock()
	release, err := c.adopt(func(ctx context.Context) error {
		w.fail(ErrClosed)
		select {
		case <-connected.Done():
			return nil
		case <-ctx.Done():
			return fmt.Errorf("queue %q: jobs are still running and will be delivered again", config.Group)
		}
	})
	if err != nil {
		return err
	}
	defer release()
	defer context.AfterFunc(c.ctx, func() {
		w.fail(ErrClosed)
		abort(ErrClosed)
	})()
	context.AfterFunc(w.stopping, func() {
		if pacing.Sleep(connected, config.StopTimeout) == nil {
			abort(ErrClosed)
			pacing.Sleep(connected, c.config.RetryTimeout)
			disconnect(ErrTimeout)
		}
	})

	handlers := w.startHandlers(handler)
	w.feeding.Go(w.followLeaders)
	leave := w.heartbeat()
	w.feeding.Wait()
	close(w.tasks)
	handlers.wait()
	w.settling.Wait()
	leave()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failure
}

func (c *WorkerConfig) normalize() error {
	switch {
	case c.Group == "":
		return errors.New("a worker needs a Group")
	case len(c.Topics) == 0:
		return errors.New("a worker needs Topics")
	}
	if err := cmp.Or(
		checkLength("Group", c.Group, math.MaxInt16),
		checkAtMost("Concurrency", c.Concurrency, workerJobsMax),
		checkAtMost("Prefetch", c.Prefetch, workerJobsMax),
		checkTimeout("StopTimeout", c.StopTimeout),
	); err != nil {
		return err
	}
	c.Topics, c.Concurrency, c.StopTimeout = slices.Clone(c.Topics), max(c.Concurrency, 1), cmp.Or(c.StopTimeout, 10*time.Second)
	return nil
}

// fail stops the worker and makes Work return err.
func (w *worker) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failure = cmp.Or(w.failure, fmt.Errorf("queue %q: %w", w.config.Group, err))
	w.stop(err)
}

// report has a log message for each kind of error, so that the rate limit of one does not hide another.
func (w *worker) report(err error) {
	group, log := w.config.Group, &w.client.log
	_, ofJob := errors.AsType[*JobError](err)
	switch {
	case w.config.OnError != nil && w.overdueOnErrors.Load() == 0:
		w.callOnError(fmt.Errorf("queue %q: %w", group, err))
	case errors.Is(err, errPanic):
		log.warn("job handler panicked", "queue", group, "error", err)
	case ofJob:
		log.warn("job may be delivered again", "queue", group, "error", err)
	default:
		log.warn("cannot get jobs; still trying", "queue", group, "error", err)
	}
}

// heartbeat keeps the worker in its group until it stops, and returns the function that leaves the group.
func (w *worker) heartbeat() (leave func()) {
	beats := newHeartbeats(&coordinator{client: w.client, conns: w.conns, group: w.config.Group})
	request := wire.QueueHeartbeat{Member: wire.Member{Group: w.config.Group, ID: share.WorkerMemberPrefix + rand.Text()}, Topics: w.config.Topics}
	heard := time.Now()
	var leaderless stallTimer
	var retries backoff
	for interval := time.Duration(0); w.awaitHeartbeat(interval); {
		response, err := beats.send(w.stopping, wire.KindQueueHeartbeat, new(request))
		if err != nil {
			interval = retries.next(w.client.metadata.current.Load(), time.Now(), err)
		}
		switch {
		case err == nil:
			retries = backoff{}
			request.Member.Epoch, heard = response.Epoch, time.Now()
			interval = max(time.Duration(response.IntervalMillis)*time.Millisecond, retryBackoff)
			w.subscribe(response.Partitions)
			w.checkLeaders(&leaderless)
		case w.stopping.Err() != nil:
		case errors.Is(err, ErrFenced):
			request.Member.Epoch = joinEpoch
		case !retriable(err):
			w.fail(err)
		case time.Since(heard) > w.client.config.RetryTimeout:
			heard = time.Now()
			w.report(fmt.Errorf("still trying to reach the coordinator: %w", err))
		}
	}
	request.Member.Epoch = leaveEpoch
	return func() { beats.warnOfFailedLeave(beats.leave(w.conns.ctx, wire.KindQueueHeartbeat, &request)) }
}

// awaitHeartbeat waits for the interval, or less if a topic is missing, new or without a leader. It reports whether
// the worker goes on.
func (w *worker) awaitHeartbeat(interval time.Duration) bool {
	now := time.Now()
	for due := now.Add(untilAligned(now, interval)); pacing.Sleep(w.stopping, min(time.Until(due), heartbeatIntervalMax)) == nil; {
		if !time.Now().Before(due) || !w.readsAllTopics() {
			return true
		}
	}
	return false
}

func (w *worker) readsAllTopics() bool {
	view := w.client.metadata.current.Load()
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.leaderless && !slices.ContainsFunc(w.config.Topics, func(name string) bool {
		topic := view.topic(name)
		return topic == nil || !slices.Contains(w.topics, topic.ID)
	})
}

// subscribe takes only the topics from an assignment, because a coordinator up to 0.9.0 divides their partitions.
func (w *worker) subscribe(assigned []wire.Partition) {
	var topics [][16]byte
	for _, p := range assigned {
		topics = append(topics, p.Topic)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.topics = slices.Clone(slices.Compact(topics))
}

// checkLeaders reports a partition that stays without a leader, and so without a feed.
func (w *worker) checkLeaders(stall *stallTimer) {
	if _, leaderless := w.route(); leaderless == nil {
		*stall = stallTimer{}
	} else if stall.failed(time.Now(), w.client.config.RetryTimeout) {
		w.report(&PartitionError{*leaderless, errNoAddress})
	}
}

func (w *worker) followLeaders() {
	for {
		view, _ := w.route()
		w.client.warnOfMissingTopics(view, w.config.Group, w.config.Topics)
		select {
		case <-view.replaced:
		case <-w.stopping.Done():
			return
		}
	}
}

// route sorts the partitions by leader and starts missing feeds. It returns the metadata that it used, and a partition
// without a leader, if there is one.
func (w *worker) route() (view *snapshot, leaderless *TopicPartition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	view = w.client.metadata.current.Load()
	routes := map[string][]wire.Partition{}
	for _, id := range w.topics {
		topic := view.topicByID(id)
		if topic == nil {
			w.client.metadata.invalidate()
			continue
		}
		for number, leader := range topic.Leaders {
			if address := view.brokers[leader]; address != "" {
				routes[address] = append(routes[address], wire.Partition{Topic: id, Number: int32(number)})
			} else if leaderless == nil {
				leaderless = &TopicPartition{topic.Name, int32(number)}
				w.client.metadata.invalidate()
			}
		}
	}
	for address := range routes {
		if w.feeds[address] == nil {
			w.feeds[address] = &jobFeed{worker: w, address: address, changed: newSignal()}
			w.feeding.Go(w.feeds[address].run)
		}
	}
	for address, f := range w.feeds {
		f.partitions = routes[address]
	}
	w.leaders, w.leaderless = len(routes), leaderless != nil
	w.wakeFeeds()
	return view, leaderless
}

// wakeFeeds REQUIRES: w.mu.
func (w *worker) wakeFeeds() {
	for _, f := range w.feeds {
		f.changed.notify()
	}
}
