// Package stripe gives each processor its own copy of frequently written state, so that cores do not contend for one
// cache line. A goroutine can change processors at any time, so a stripe still needs atomics or a lock.
package stripe

import (
	"sync/atomic"
	_ "unsafe" // for go:linkname
)

// The paths of produce and fetch take a process-wide lock only in these cases:
//
//   - Frame pool: for blocks over 1 MiB, and while over half of the pool is taken.
//   - Tail pool: to take or return many small chunks at once, and for each chunk of 2 MiB.
//   - Validation workers: while all are busy. Each processor tries its own slot first.
//   - Zero-copy pins, which are kept by connection: to pin and unpin a 2 MiB page.
//   - Stall record: for the first 64 slow requests in 20 ms, and each new slowest one.
//
// Counters never do. Quota buckets are divided by a hash of the user or client ID, so only clients with a common quota
// share a lock. Fetch sessions are kept in up to 64 stripes, and the limits apply to their sum. A new session first
// evicts sessions that were unused for two minutes, from any stripe, and then smaller ones from its own, random stripe.

// Count is the number of stripes. Further processors share them.
const Count = 64

const cacheLineBytes = 64

// The runtime keeps these two linkable: see go.dev/issue/67401.

//go:linkname procPin runtime.procPin
func procPin() int

//go:linkname procUnpin runtime.procUnpin
func procUnpin()

// Current returns the stripe of the processor that runs the caller. It is not inlined, because test/costtest
// replaces it to simulate more cores.
//
//go:noinline
func Current() int {
	processor := procPin()
	procUnpin()
	return processor % Count
}

type padded[T any] struct {
	_     [cacheLineBytes]byte
	value T
}

// Of holds one T for each stripe. The zero value is ready.
type Of[T any] struct {
	stripes [Count]padded[T]
	_       [cacheLineBytes]byte
}

// Local returns the caller's stripe.
func (o *Of[T]) Local() *T { return o.At(Current()) }

// At returns a stripe by its number.
func (o *Of[T]) At(stripe int) *T { return &o.stripes[stripe].value }

// All yields the stripes in order.
func (o *Of[T]) All(yield func(*T) bool) {
	for i := 0; i < Count && yield(o.At(i)); i++ {
	}
}

// Counter replaces an atomic.Int64 that is written often and read rarely. The zero value is ready.
type Counter struct{ parts Of[atomic.Int64] }

// Add adds n.
func (c *Counter) Add(n int64) { c.parts.Local().Add(n) }

// Load returns a sum that includes every Add that has returned.
func (c *Counter) Load() int64 { return sum(&c.parts) }

func sum(parts *Of[atomic.Int64]) (total int64) {
	for part := range parts.All {
		total += part.Load()
	}
	return total
}

// Slots is a non-blocking semaphore with numbered permits. Each processor tries a different one first.
type Slots []padded[atomic.Bool]

// TryAcquire takes a free slot, if it finds one.
func (s Slots) TryAcquire() (slot int, ok bool) {
	first := Current()
	for i := range s {
		slot = (first + i) % len(s)
		if taken := &s[slot].value; !taken.Load() && taken.CompareAndSwap(false, true) {
			return slot, true
		}
	}
	return 0, false
}

// Release frees a slot.
func (s Slots) Release(slot int) { s[slot].value.Store(false) }

// Busy reports whether any slot is taken.
func (s Slots) Busy() bool {
	for i := range s {
		if s[i].value.Load() {
			return true
		}
	}
	return false
}
