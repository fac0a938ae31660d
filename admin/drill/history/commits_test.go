package history

import "testing"

func TestOnlyAnAbandonedCommitLowersTheOffsetAndOnlyOnce(t *testing.T) {
	c := NewCommits()
	c.Abandon(3)
	for _, step := range []struct {
		acknowledged, fetched int64
		allowed               bool
	}{{5, 5, true}, {6, 5, false}, {7, 3, true}, {8, 3, false}, {9, -1, false}, {10, 11, true}} {
		if c.Floor = step.acknowledged; c.Observe(step.fetched) != step.allowed {
			t.Errorf("want %+v", step)
		}
	}
}
