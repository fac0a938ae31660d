package kafka

import (
	"time"

	"ringlog/broker/admission"
	"ringlog/internal/base/limits"
)

const (
	// requestMemoryDefault is Options.RequestMemoryBytes of a broker that sets none.
	requestMemoryDefault = 64 << 20
	// smallRequestBytes is what a request may hold on the Go heap without asking: what is
	// bounded by the number of connections needs no account. Nearly all requests are so.
	smallRequestBytes = admission.SmallBytes
	// largeWaitMax is how long a fetch may wait for records while it holds memory: others may be in line for all there is.
	largeWaitMax = time.Second
	// farewellWaitMax is how long a farewell waits in line when its client has hung up: nobody else bounds it then.
	farewellWaitMax = 10 * time.Second
	// crowdedPause is how long a client waits for an answer without records when its fetch may not wait for them, because that would
	// hold memory: it would ask again at once, as all others would.
	crowdedPause = 100 * time.Millisecond
	// crowdedLogInterval is the time between two warnings about such fetches.
	crowdedLogInterval = time.Hour
)

// reportCrowdedFetch reports a fetch that may not wait for records.
func (p *Protocol) reportCrowdedFetch() {
	limits.FetchWaits.Count()
	p.crowdedLogger.Warn("waiting fetches fill half of the request memory, so further consumers of many partitions poll; if this lasts, raise memory",
		"request_memory_bytes", p.memory.Usage().LimitBytes, "poll_interval", crowdedPause)
}

// RequestMemory describes what large requests hold on the Go heap.
type RequestMemory struct {
	LimitBytes, InUseBytes int64
	// Waits counts requests that had to wait for memory, Evicted the connections that were closed
	// because they did not read an answer while others waited.
	Waits, Evicted int64
}

// RequestMemory describes what the large requests of all connections hold.
func (p *Protocol) RequestMemory() RequestMemory {
	return RequestMemory(p.memory.Usage())
}

// Admission returns the request memory budget, for the broker's other frontends to share.
func (p *Protocol) Admission() *admission.Memory { return p.memory }
