package console

import (
	"testing"

	"ringlog/internal/base/pacing"
)

func TestRefreshesYieldWithinBounds(t *testing.T) {
	for slowdown, want := range map[int64]string{0: "1", 2: "2", 8: "4"} {
		if got := refreshFactor(pacing.Pace{Slowdown: slowdown}); got != want {
			t.Errorf("slowdown %d: refresh factor %s, want %s", slowdown, got, want)
		}
	}
}
