package testenv

import (
	"testing"
	"time"
)

// WithGrowingTimeout is for a scenario that waits out a timeout, while its earlier steps must stay within that same
// timeout. No fixed value is both quick and safe on a busy machine. So attempt first gets a short one, and after each
// error four times as much. The test ends if it also fails with 20 seconds or more.
//
// Return an error only for what a timeout that came too early can cause. Report anything else through t.
func WithGrowingTimeout(t testing.TB, first time.Duration, attempt func(timeout time.Duration) error) {
	t.Helper()
	const ample = 20 * time.Second
	for timeout := first; ; timeout *= 4 {
		err := attempt(timeout)
		if err == nil {
			return
		}
		if timeout >= ample {
			t.Fatalf("with a timeout of %v: %v", timeout, err)
		}
		t.Logf("repeating the attempt, which had a timeout of %v: %v", timeout, err)
	}
}
