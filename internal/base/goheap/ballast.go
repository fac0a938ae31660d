package goheap

import (
	"runtime/debug"
	"sync"
	"weak"
)

// BallastBytes is the size of the Ballast.
const BallastBytes = 32 << 20

// Ballast is an allocation that is never written, so it takes no physical memory. While it is reachable, the collector
// waits for that much more garbage. A program with a small heap otherwise collects every 4 MB, returns the pages to the
// kernel and faults them in again.
type Ballast [BallastBytes]byte

var sharedBallast struct {
	sync.Mutex
	pointer weak.Pointer[Ballast]
}

// TakeBallast returns the ballast of the process, or nil if it would take more than an eighth of GOMEMLIMIT.
func TakeBallast() *Ballast {
	if debug.SetMemoryLimit(-1) < 8*BallastBytes {
		return nil
	}
	sharedBallast.Lock()
	defer sharedBallast.Unlock()
	held := sharedBallast.pointer.Value()
	if held == nil {
		held = new(Ballast)
		sharedBallast.pointer = weak.Make(held)
	}
	return held
}
