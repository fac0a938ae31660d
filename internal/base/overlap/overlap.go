// Package overlap runs the independent steps of one request concurrently.
//
// The request's own goroutine always takes part. Further ones come from a budget that all requests of the process
// share, so a request never waits for another, and many connections cannot multiply the memory that steps hold.
package overlap

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"ringlog/internal/base/limits"
)

const (
	// Reads is the width for steps that may read from a disk or from tiered storage. One request then takes at
	// most half of the tier's downloads.
	Reads = 16
	// Waits is the width for steps that only wait for other threads or nodes, which handle them in batches.
	Waits = 256

	workersMax = 1024
)

// workers has an element for each running worker.
var workers = make(chan struct{}, workersMax)

// Each calls step for 0 to count-1, up to width at a time, and returns when all calls have returned.
// If a step panics, no further ones begin, and Each panics in the caller's goroutine.
func Each(count, width int, step func(i int)) {
	var (
		next     atomic.Int64
		running  sync.WaitGroup
		panicked atomic.Pointer[string]
	)
	work := func() {
		defer func() {
			if cause := recover(); cause != nil {
				panicked.Store(new(fmt.Sprintf("%v\n%s", cause, debug.Stack())))
			}
		}()
		for panicked.Load() == nil {
			i := int(next.Add(1) - 1)
			if i >= count {
				return
			}
			step(i)
		}
	}
	for started := 1; started < min(count, width) && reserveWorker(); started++ {
		running.Go(func() {
			work()
			<-workers
		})
	}
	work()
	running.Wait()
	if cause := panicked.Load(); cause != nil {
		panic(*cause)
	}
}

func reserveWorker() bool {
	select {
	case workers <- struct{}{}:
		return true
	default:
		limits.RequestWorkers.Count()
		return false
	}
}
