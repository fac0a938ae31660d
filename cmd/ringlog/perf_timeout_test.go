package main

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"ringlog/internal/bench/watchdog"
	"ringlog/internal/testkit/ringlogtest"
	"ringlog/perf"
)

func TestPerfNativeProduceFailsOnFrozenBroker(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	defer broker.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	load := perf.Load{Acks: -1, Rate: 100, Duration: time.Hour, Timeout: 100 * time.Millisecond, Interval: 20 * time.Millisecond,
		OnWindow: func(perf.Window) { _ = syscall.Kill(broker.PID(), syscall.SIGSTOP) }}
	_, err := perf.ProduceNative(ctx, perf.ProduceOptions{Load: load, Brokers: []string{address}, MetricsURL: "off"})
	if f, ok := errors.AsType[*failure](explainPerf(err)); !ok || f.code != exitUnreachable || !errors.Is(err, watchdog.ErrTimeout) {
		t.Errorf("got %v, want a timeout", err)
	}
}
