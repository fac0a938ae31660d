package repairer

import (
	"testing"

	"ringlog/meta"
	"ringlog/replication"
)

func TestRetiredLogStaysWhileItMayBeNeeded(t *testing.T) {
	both := []int32{1, 2}
	for name, c := range map[string]struct {
		partition meta.Partition
		want      error
	}{
		"in sync":          {meta.Partition{Leader: 1, ISR: both}, nil},
		"offline":          {meta.Partition{Leader: meta.NoLeader, ISR: both}, errNotCompared},
		"still copying":    {meta.Partition{Leader: 1, ISR: both[:1]}, errNotCompared},
		"new leader":       {meta.Partition{Leader: 1, ISR: both, LeaderEpoch: 1}, errNotCompared},
		"unclean election": {meta.Partition{Leader: 1, ISR: both, UncleanEpoch: 3}, errRetiredNeeded},
		"accepted gap":     {meta.Partition{Leader: 1, ISR: both, Gaps: []meta.Gap{{From: 1, To: 2}}}, errRetiredNeeded},
	} {
		if c.partition.Replicas = both; checkRetiredRemoval(new(meta.Partition), &c.partition) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}

func TestRetiredLogWaitsForAnIntactLeader(t *testing.T) {
	for _, leader := range []*replication.LogSummary{nil, {Unreadable: 1}} {
		if err := new(removalGuard).checkComparable(&suspect{leader: leader}); err != errNotCompared {
			t.Errorf("leader %+v: %v", leader, err)
		}
	}
}
