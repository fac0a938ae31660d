package stream

import (
	"testing"
	"time"
)

func TestOnlyADelayedAcknowledgementIsNotAwaited(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*flight)
		bytes  uint64
		want   bool
	}{
		"a small message":       {func(*flight) {}, 100, true},
		"two full segments":     {func(*flight) {}, 2800, false},
		"a full window":         {func(f *flight) { f.unsentBytes = 1 }, 100, false},
		"a loss or a reset":     {func(f *flight) { f.healthy = false }, 100, false},
		"a peer that is silent": {func(f *flight) { f.silence = time.Second }, 100, false},
	} {
		f := flight{healthy: true, segmentBytes: 1400, silence: 40 * time.Millisecond}
		c.change(&f)
		if got := f.mayBeDelayed(c.bytes); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
