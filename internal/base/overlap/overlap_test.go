package overlap

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"ringlog/internal/base/limits"
	"ringlog/test/kit/testenv"
)

// blocked returns how many steps begin while none ends, and checks that all run in the end.
func blocked(t *testing.T, requests, count, width int) (atOnce int64) {
	synctest.Test(t, func(t *testing.T) {
		var begun, sum atomic.Int64
		release := make(chan struct{})
		for range requests {
			go Each(count, width, func(i int) {
				begun.Add(1)
				<-release
				sum.Add(int64(i))
			})
			synctest.Wait()
		}
		atOnce = begun.Load()
		close(release)
		synctest.Wait()
		if begun.Load() != int64(requests*count) || sum.Load() != int64(requests*count*(count-1)/2) {
			t.Errorf("%d steps ran, with a sum of %d", begun.Load(), sum.Load())
		}
	})
	return atOnce
}

func TestStepsOverlapUpToTheWidth(t *testing.T) {
	for count, want := range map[int]int64{0: 0, 1: 1, 3: 3, 200: Reads} {
		if got := blocked(t, 1, count, Reads); got != want {
			t.Errorf("%d of %d steps at once, want %d", got, count, want)
		}
	}
}

func TestRequestsShareTheWorkers(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.RequestWorkers, 2)
	if got := blocked(t, 6, 300, Waits); got != workersMax+6 || len(workers) != 0 {
		t.Errorf("%d steps at once, and %d workers remain", got, len(workers))
	}
}

func TestPanicReachesTheCaller(t *testing.T) {
	defer func() {
		if cause, _ := recover().(string); !strings.HasPrefix(cause, "broken step") || len(workers) != 0 {
			t.Errorf("recovered %q, and %d workers remain", cause, len(workers))
		}
	}()
	Each(100, Reads, func(int) { panic("broken step") })
}
