package kafka

import (
	"testing"
	"time"
)

func TestStripedMetricsHaveTheSameTotals(t *testing.T) {
	var m Metrics
	m.Stripe()
	for key := range int16(stripedAPIs + 1) {
		m.Observe(key, time.Second, false)
		m.Observe(key, time.Second, false)
		if requests, took := m.total(key); requests != 2 || took.Sum != 2*time.Second || took.Classes[latencyClass(time.Second)] != 2 {
			t.Errorf("key %d: %d requests took %v", key, requests, took)
		}
	}
}
