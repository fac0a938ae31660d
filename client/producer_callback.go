package client

// Calls from callbacks. One goroutine runs all callbacks, frees buffer space and completes flushes, so a callback
// that waited for any of these would wait for itself. Calls that are about to wait therefore check who is calling.

import (
	"bytes"
	"fmt"
	"runtime"
	"sync/atomic"
)

var errWaitInCallback = fmt.Errorf("%w: a producer's callback cannot wait for that producer: use ProduceAsync, or another goroutine", ErrInvalidRequest)

// callbackRunner identifies the goroutine that runs callbacks.
type callbackRunner struct {
	goroutine string      // set before active
	active    atomic.Bool // the application's callbacks are running
}

// isCaller reports whether it is called from a callback. It is slow only while one is running.
func (r *callbackRunner) isCaller() bool {
	return r.active.Load() && r.goroutine == goroutineID()
}

// goroutineID returns the start of the caller's stack trace, such as "goroutine 7 ". A callback has no context of its
// own that could identify it.
func goroutineID() string {
	var trace [32]byte
	id, _, _ := bytes.Cut(trace[:runtime.Stack(trace[:], false)], []byte("["))
	return string(id)
}
