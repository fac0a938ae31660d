package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"ringlog/perf"
	"ringlog/perf/watchdog"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestPerfNativeProduceFailsOnFrozenBroker(t *testing.T) {
	t.Parallel()
	testenv.WithGrowingTimeout(t, 100*time.Millisecond, func(timeout time.Duration) error {
		broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
		defer broker.Kill()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		var frozen atomic.Bool
		freeze := func(perf.Window) {
			_ = syscall.Kill(broker.PID(), syscall.SIGSTOP)
			frozen.Store(true)
		}
		load := perf.Load{Acks: -1, Rate: 100, Duration: time.Hour, Timeout: timeout, Interval: 20 * time.Millisecond, OnWindow: freeze}
		_, err := perf.ProduceNative(ctx, perf.ProduceOptions{Load: load, Brokers: []string{address}, MetricsURL: "off"})
		if !frozen.Load() {
			return fmt.Errorf("the run ended before the broker was frozen: %v", err)
		}
		if f, ok := errors.AsType[*failure](explainPerf(err)); !ok || f.code != exitUnreachable || !errors.Is(err, watchdog.ErrTimeout) {
			t.Errorf("got %v, want a timeout", err)
		}
		return nil
	})
}
