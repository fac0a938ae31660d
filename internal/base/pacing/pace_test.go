package pacing

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepEndsWithThePauseOrTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("stopped")
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Minute, cause)
		defer cancel()
		for _, c := range []struct {
			pause, slept time.Duration
			err          error
		}{{-1, 0, nil}, {time.Second, time.Second, nil}, {time.Hour, 59 * time.Second, cause}, {0, 0, cause}} {
			began := time.Now()
			if err := Sleep(ctx, c.pause); err != c.err || time.Since(began) != c.slept {
				t.Errorf("a pause of %v returned %v after %v, want %v after %v", c.pause, err, time.Since(began), c.err, c.slept)
			}
		}
	})
}
