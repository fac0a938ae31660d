package perf_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/perf"
	"ringlog/perf/watchdog"
	"ringlog/test/kit/testenv"
)

func TestProduceTimesOut(t *testing.T) {
	for name, load := range map[string]perf.Load{
		"full window":   {Acks: -1},
		"open loop":     {Acks: -1, Rate: 1},
		"last response": {Acks: -1, Count: 1},
		"blocked write": {Acks: 0},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.WithGrowingTimeout(t, 20*time.Millisecond, func(timeout time.Duration) error {
				var received atomic.Bool
				b := startFakeBroker(t)
				b.onProduce = func(int) {
					received.Store(true)
					<-t.Context().Done()
				}
				load.Connections, load.Duration, load.Timeout = 1, time.Hour, timeout
				_, err := perf.Produce(t.Context(), perf.ProduceOptions{Load: load, Brokers: []string{b.address()}, MetricsURL: "off"})
				if !received.Load() {
					return fmt.Errorf("the run ended before its first request arrived: %v", err)
				}
				if !errors.Is(err, watchdog.ErrTimeout) {
					t.Errorf("got %v, want a timeout", err)
				}
				return nil
			})
		})
	}
}
