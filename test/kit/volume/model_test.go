package volume

import (
	"math"
	"slices"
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
		"operations":                 {limited, 1000, 4096, time.Second - defaultBurst},
		"bytes":                      {limited, 100, 1e6, time.Second - defaultBurst},
		"longer burst":               {Speed{Latency: latency, OperationsPerSecond: 1000, Burst: 300 * time.Millisecond}, 1000, 4096, 700 * time.Millisecond},
		"transfers run in parallel":  {Speed{Latency: latency, TransferBytesPerSecond: 500e6}, 100, 1e6, 2 * time.Millisecond},
		"large requests count twice": {Speed{Latency: latency, OperationsPerSecond: 1000}, 500, operationBytes + 1, time.Second - defaultBurst},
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

func TestJitterIsLogNormal(t *testing.T) {
	m := model{Speed: Speed{Latency: time.Millisecond, Jitter: 0.3}}
	delays := make([]time.Duration, 10000)
	for i := range delays {
		delays[i] = m.completion(0, 4096)
	}
	slices.Sort(delays)
	for percentile, want := range map[int]float64{1: 0.5, 50: 1, 99: 2} {
		if factor := float64(delays[len(delays)*percentile/100]) / float64(m.Latency); math.Abs(factor/want-1) > 0.05 {
			t.Errorf("p%d is %.2f times the latency, want %v", percentile, factor, want)
		}
	}
}

func TestValidateRejectsBadValues(t *testing.T) {
	for _, speed := range []Speed{{Jitter: -1}, {Jitter: math.NaN()}, {Jitter: 30}, {TransferBytesPerSecond: -1}, {Burst: -1}} {
		if speed.Validate() == nil {
			t.Errorf("%v was accepted", speed)
		}
	}
}
