package client

// WorkerConfig.Flush and OnError run on goroutines of their own. If one hung the worker's loops, the worker would keep
// running jobs without sending their results, and each would use up its deliveries.

import (
	"context"
	"fmt"
	"time"

	"ringlog/internal/base/pacing"
)

var errFlushOverdue = fmt.Errorf("%w: WorkerConfig.Flush has not returned", ErrTimeout)

// flush calls WorkerConfig.Flush, one call at a time. After the given time, the worker stops locking jobs until it returns.
// Like a handler, a call has handlerGrace once StopTimeout has passed.
func (w *worker) flush(overdue time.Duration) error {
	if w.config.Flush == nil {
		return nil
	}
	w.flushing.lock()
	defer w.flushing.release()
	if w.flushErr != nil {
		return w.flushErr
	}
	done := startGuarded(w.config.Flush)
	waiting, giveUp := context.WithCancel(w.conns.ctx)
	defer giveUp()
	defer context.AfterFunc(w.handling, func() {
		pacing.Sleep(waiting, handlerGrace)
		giveUp()
	})()
	returned, err := awaitWithin(waiting, done, overdue)
	if !returned && waiting.Err() == nil {
		w.setFlushOverdue(true)
		defer w.setFlushOverdue(false)
		w.report(errFlushOverdue)
		returned, err = awaitGuarded(waiting, done)
	}
	if !returned {
		err = errFlushOverdue
	}
	if err != nil {
		w.flushErr = err
		w.fail(err)
	}
	return err
}

func (w *worker) setFlushOverdue(overdue bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flushOverdue = overdue
	w.wakeFeeds()
}

// callOnError survives a panic, and stops waiting for a call that hangs.
func (w *worker) callOnError(reported error) {
	done := startGuarded(func() error {
		w.config.OnError(reported)
		return nil
	})
	logPanic := func(err error) {
		if err != nil {
			w.client.log.warn("worker's OnError panicked", "queue", w.config.Group, "error", err)
		}
	}
	returned, err := awaitWithin(w.conns.ctx, done, w.client.config.BrokerTimeout)
	logPanic(err)
	if !returned {
		w.overdueOnErrors.Add(1)
		go func() {
			defer w.overdueOnErrors.Add(-1)
			logPanic(<-done)
		}()
	}
}

// awaitWithin is awaitGuarded with a time limit.
func awaitWithin(ctx context.Context, done <-chan error, limit time.Duration) (returned bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return awaitGuarded(ctx, done)
}
