package testenv

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"ringlog/internal/base/limits"
)

// ExpectLimitCount checks that the rest of the test reaches a limit exactly want times. The test must not be parallel.
func ExpectLimitCount(t testing.TB, limit limits.Limit, want int64) {
	before := limit.Total()
	t.Cleanup(func() {
		if got := limit.Total() - before; got != want {
			t.Errorf("limit %s was counted %d times, want %d", limit, got, want)
		}
	})
}

// ExpectLimitReached checks that the rest of the test reaches a limit at least once.
func ExpectLimitReached(t testing.TB, limit limits.Limit) {
	before := limit.Total()
	t.Cleanup(func() {
		if limit.Total() == before {
			t.Errorf("limit %s was not counted", limit)
		}
	})
}

// BlockAtLimit runs blocked in a goroutine until the limit is counted. It then calls release and waits for blocked.
func BlockAtLimit(t testing.TB, limit limits.Limit, blocked, release func()) {
	t.Helper()
	before, deadline := limit.Total(), time.Now().Add(time.Minute)
	var running sync.WaitGroup
	running.Go(blocked)
	defer running.Wait()
	defer release()
	for limit.Total() == before {
		if time.Now().After(deadline) {
			t.Fatalf("the wait at limit %s was not counted", limit)
		}
		runtime.Gosched()
	}
}
