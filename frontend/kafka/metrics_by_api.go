package kafka

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/stripe"
)

// stripedAPIs covers the keys from Produce to OffsetCommit.
const stripedAPIs = int16(kmsg.OffsetCommit) + 1

type stripedCounts struct {
	byAPI     [stripedAPIs]apiCounts
	committed atomic.Int64
}

type apiCounts struct {
	requests atomic.Int64
	took     latencies
}

// Stripe makes each processor count the APIs from Produce to OffsetCommit separately, which avoids contention on many cores.
// ByAPI and Committed then report them, and Requests and OffsetsCommitted do not. Call it before the metrics are used.
func (m *Metrics) Stripe() { m.stripes = new(stripe.Of[stripedCounts]) }

func (m *Metrics) countCommitted(offsets int64) {
	if m.stripes != nil {
		m.stripes.Local().committed.Add(offsets)
	} else {
		m.OffsetsCommitted.Add(offsets)
	}
}

// Committed returns the number of offsets that were acknowledged.
func (m *Metrics) Committed() int64 {
	total := m.OffsetsCommitted.Load()
	if m.stripes != nil {
		for part := range m.stripes.All {
			total += part.committed.Load()
		}
	}
	return total
}

func (m *Metrics) striped(key int16) bool { return m.stripes != nil && key < stripedAPIs }

func (m *Metrics) countRequest(key int16) {
	if m.striped(key) {
		m.stripes.Local().byAPI[key].requests.Add(1)
	} else {
		m.Requests[key].Add(1)
	}
}

func (m *Metrics) countLatency(key int16, took time.Duration) {
	if m.striped(key) {
		m.stripes.Local().byAPI[key].took.count(took)
	} else {
		m.latencies[key].count(took)
	}
}

func (m *Metrics) total(key int16) (requests int64, took Latencies) {
	if m.striped(key) {
		for part := range m.stripes.All {
			requests += part.byAPI[key].requests.Load()
			part.byAPI[key].took.addTo(&took)
		}
	}
	m.latencies[key].addTo(&took)
	return requests + m.Requests[key].Load(), took
}

// ByAPI calls each for every API that is served, in the order of their keys.
func (m *Metrics) ByAPI(each func(name string, requests, errors int64, took Latencies)) {
	for key, row := range registry {
		if row != nil {
			requests, took := m.total(int16(key))
			each(row.key.Name(), requests, m.Errors[key].Load(), took)
		}
	}
}

// Observe counts a request of another frontend under the key of the equivalent API.
func (m *Metrics) Observe(key int16, took time.Duration, failed bool) {
	m.countRequest(key)
	m.countLatency(key, took)
	if failed {
		m.Errors[key].Add(1)
	}
}
