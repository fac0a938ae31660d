package broker

import (
	"testing"

	"ringlog/meta"
)

func TestRetiredLogStaysWhileItMayBeNeeded(t *testing.T) {
	both := []int32{1, 2}
	for name, c := range map[string]struct {
		partition meta.Partition
		want      bool
	}{
		"in sync":          {meta.Partition{Leader: 1, ISR: both}, true},
		"offline":          {meta.Partition{Leader: meta.NoLeader, ISR: both}, false},
		"still copying":    {meta.Partition{Leader: 1, ISR: both[:1]}, false},
		"unclean election": {meta.Partition{Leader: 1, ISR: both, UncleanEpoch: 3}, false},
		"accepted gap":     {meta.Partition{Leader: 1, ISR: both, Gaps: []meta.Gap{{From: 1, To: 2}}}, false},
	} {
		if c.partition.Replicas = both; mayRemoveRetired(&c.partition) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}
