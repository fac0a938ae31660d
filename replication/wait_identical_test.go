package replication

import (
	"testing"

	"ringlog/meta"
)

// A follower that has not reported in this epoch may hold batches beyond the leader's end, and lead with them later.
func TestIdenticalWaitsForEveryPossibleLeader(t *testing.T) {
	follower := &remote{broker: 1, inISR: true, end: -1}
	p := &partition{meta: &meta.Partition{}}
	p.state.Next, p.state.HighWatermark = 5, 5
	p.leader = &leader{p: p, ready: true, remotes: []*remote{follower, {broker: 2, end: -1}}}
	w := &Wait{Committed: true, Identical: true}
	if p.satisfies(w) {
		t.Error("satisfied before the follower has reported")
	}
	if follower.end = 5; !p.satisfies(w) {
		t.Error("not satisfied, although only a replica outside the ISR is missing")
	}
}
