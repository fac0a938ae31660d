package perf_test

import (
	"errors"
	"testing"
	"time"

	"ringlog/internal/bench/watchdog"
	"ringlog/perf"
)

func TestProduceTimesOut(t *testing.T) {
	for name, load := range map[string]perf.Load{
		"full window":   {Acks: -1},
		"open loop":     {Acks: -1, Rate: 1},
		"last response": {Acks: -1, Count: 1},
		"blocked write": {Acks: 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := startFakeBroker(t)
			b.onProduce = func(int) { <-t.Context().Done() }
			load.Connections, load.Duration, load.Timeout = 1, time.Hour, 20*time.Millisecond
			if _, err := perf.Produce(t.Context(), perf.ProduceOptions{Load: load, Brokers: []string{b.address()}, MetricsURL: "off"}); !errors.Is(err, watchdog.ErrTimeout) {
				t.Errorf("got %v, want a timeout", err)
			}
		})
	}
}
