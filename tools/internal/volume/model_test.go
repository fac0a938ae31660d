package volume

import (
	"testing"
	"time"
)

func TestCompletionOfABurst(t *testing.T) {
	const arrival, latency = time.Hour, time.Millisecond
	limited := Speed{Latency: latency, BytesPerSecond: 100e6, OperationsPerSecond: 1000}
	for name, test := range map[string]struct {
		speed           Speed
		requests, bytes int64
		queued          time.Duration
	}{
		"unlimited":                  {Speed{Latency: latency}, 1000, 1 << 20, 0},
		"parallel within the burst":  {limited, 10, 4096, 0},
		"operations":                 {limited, 1000, 4096, time.Second - burst},
		"bytes":                      {limited, 100, 1e6, time.Second - burst},
		"large requests count twice": {Speed{Latency: latency, OperationsPerSecond: 1000}, 500, operationBytes + 1, time.Second - burst},
	} {
		m := model{Speed: test.speed}
		var last time.Duration
		for range test.requests {
			last = m.completion(arrival, test.bytes)
		}
		if queued := last - arrival - latency; queued != test.queued {
			t.Errorf("%s: the last request queued for %v, want %v", name, queued, test.queued)
		}
	}
}
