package mirror

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestFetcherWaitsForBytesNotForResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := newResponseMemory()
		for range 10 {
			memory.hold(10, 1)
			memory.hold(1000, 0)
			memory.await(t.Context(), 100)
		}
		release := memory.hold(1, 2)
		var resumed atomic.Bool
		go func() {
			memory.await(t.Context(), 100)
			resumed.Store(true)
		}()
		for _, want := range []bool{false, true} {
			release()
			if synctest.Wait(); resumed.Load() != want {
				t.Errorf("resumed: %v, want %v", !want, want)
			}
		}
	})
}
