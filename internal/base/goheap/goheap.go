// Package goheap keeps the Go heap from growing with the host's cores, or beyond the memory that the process has, and
// recycles large allocations.
package goheap

import "runtime"

// afterEachGC calls do after each garbage collection, until it returns false.
func afterEachGC(do func() (again bool)) {
	// An object without pointers could share its block with a live one, and never be freed.
	runtime.AddCleanup(new(*byte), func(struct{}) {
		if do() {
			afterEachGC(do)
		}
	}, struct{}{})
}
