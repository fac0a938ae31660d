// Package watchdog ends a benchmark whose server has stopped responding. It polls counters that the load generator
// keeps anyway, so that requests need no timer or deadline.
//
// This package is implementation, and can change in any release.
package watchdog

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// pollsPerTimeout sets how late a timeout may be reported.
const pollsPerTimeout = 10

// ErrTimeout is wrapped by the error of a run that timed out.
var ErrTimeout = errors.New("the run timed out")

// TimedOut returns an ErrTimeout.
func TimedOut(timeout time.Duration) error {
	return fmt.Errorf("%w: no response within %v", ErrTimeout, timeout)
}

// Progress returns a count that changes with every response, and whether one is awaited.
type Progress func() (completed int64, waiting bool)

// Start calls fail once a flow has waited for timeout without a response. A timeout of 0 is no limit.
// It counts polls instead of reading the clock, so that suspending the generator does not fail the run.
func Start(timeout time.Duration, fail func(error), flows ...Progress) (stop func()) {
	if timeout <= 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		waits := make([]wait, len(flows))
		for ticks := time.Tick(max(timeout/pollsPerTimeout, time.Millisecond)); ; {
			select {
			case <-ctx.Done():
				return
			case <-ticks:
			}
			for i, progress := range flows {
				if waits[i].expired(progress()) {
					fail(TimedOut(timeout))
					return
				}
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// wait counts the consecutive polls that found a flow waiting for the same response.
type wait struct {
	completed int64
	polls     int
}

func (w *wait) expired(completed int64, waiting bool) bool {
	if !waiting || completed != w.completed {
		*w = wait{completed: completed}
	}
	if waiting {
		w.polls++
	}
	return w.polls > pollsPerTimeout
}

// Within calls step with a context that ends after timeout, where 0 is no limit. If step then fails, its error is also an ErrTimeout.
func Within(ctx context.Context, timeout time.Duration, step func(context.Context) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	defer Start(timeout, fail, func() (int64, bool) { return 0, true })()
	err := step(ctx)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, ErrTimeout) && !errors.Is(err, ErrTimeout) {
		return fmt.Errorf("%w: %w", cause, err)
	}
	return err
}

// ForPartitions scales the timeout of a step whose work grows with the partitions, such as creating them.
func ForPartitions(timeout time.Duration, partitions int) time.Duration {
	const partitionsPerTimeout = 250
	return timeout * time.Duration(1+partitions/partitionsPerTimeout)
}

// Outlast returns a timeout for the requests and retries under a watchdog, so that the watchdog expires first.
func Outlast(timeout time.Duration) time.Duration { return max(2*timeout, 30*time.Second) }
