package kafka

import (
	"testing"
	"time"
)

func TestStripedMetricsHaveTheSameTotals(t *testing.T) {
	var m Metrics
	m.Stripe()
	m.OffsetsCommitted.Add(1)
	if m.countCommitted(2); m.Committed() != 3 {
		t.Errorf("%d offsets", m.Committed())
	}
	for key := range stripedAPIs + 1 {
		m.Observe(key, time.Second, false)
		m.Observe(key, time.Second, false)
		if requests, took := m.total(key); requests != 2 || took.Sum != 2*time.Second || took.Classes[latencyClass(time.Second)] != 2 {
			t.Errorf("key %d: %d requests took %v", key, requests, took)
		}
	}
}
