package goheap

import (
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// By default the heap doubles between collections, which can get a process killed although its live data would fit. A
// fixed limit has the opposite fault: once the live data reaches it, the collector runs continuously. So the limit is
// what the system leaves for Go, but after each collection it rises as far as the live data needs.

// garbageBytesMin is the least room for allocations between two collections.
const garbageBytesMin = 64 << 20

// usage is the runtime's memory after a collection.
type usage struct {
	live     int64 // reachable objects
	overhead int64 // stacks, fragmentation and the runtime's tables
}

// limitFor leaves a tenth of the system's memory to the kernel and to smaller mappings. It allows garbage of half the
// live data, so collections are at most twice as frequent as by default.
func limitFor(systemBytes, offHeapBytes int64, u usage) int64 {
	needed := u.live + u.overhead
	return max(systemBytes-systemBytes/10-offHeapBytes, needed+max(needed/2, garbageBytesMin))
}

func readUsage() usage {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	return usage{live: value(0), overhead: value(1) - value(2) - value(3) - value(4)}
}

// Limit sets the runtime's soft memory limit for a process that may use systemBytes, and maps offHeapBytes itself. It
// does nothing if GOMEMLIMIT is set or systemBytes is unknown. restore ends its effect.
func Limit(systemBytes, offHeapBytes int64) (restore func()) {
	if os.Getenv("GOMEMLIMIT") != "" || systemBytes <= 0 {
		return func() {}
	}
	var mu sync.Mutex
	active, before := true, debug.SetMemoryLimit(-1)
	current := before
	adjust := func() bool {
		mu.Lock()
		defer mu.Unlock()
		if limit := limitFor(systemBytes, offHeapBytes, readUsage()); active && limit != current {
			current = limit
			debug.SetMemoryLimit(limit) // stops the world briefly
		}
		return active
	}
	adjust()
	afterEachGC(adjust)
	return func() {
		mu.Lock()
		defer mu.Unlock()
		active = false
		debug.SetMemoryLimit(before)
	}
}
