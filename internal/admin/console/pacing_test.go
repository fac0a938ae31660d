package console

import (
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/pacing"
)

func TestScansAndRefreshesYieldWithinBounds(t *testing.T) {
	for slowdown, want := range map[int64]struct {
		paused  time.Duration
		refresh string
	}{0: {0, "1"}, 2: {99 * time.Millisecond, "2"}, 16: {scanPauseMax, "4"}} {
		synctest.Test(t, func(t *testing.T) {
			pacer, began := scanPacer{pace: func() pacing.Pace { return pacing.Pace{Slowdown: slowdown} }}, time.Now()
			read := pacer.paced(t.Context(), func(int64, batchVisitor) error {
				<-time.After(time.Millisecond)
				return nil
			})
			for range 100 {
				if err := read(0, nil); err != nil {
					t.Fatal(err)
				}
			}
			paused, refresh := time.Since(began)-100*time.Millisecond, refreshFactor(pacer.pace())
			if paused != want.paused || refresh != want.refresh {
				t.Errorf("slowdown %d: paused for %v, refresh factor %s; want %v", slowdown, paused, refresh, want)
			}
		})
	}
}
