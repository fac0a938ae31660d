package repairer

import (
	"testing"

	"ringlog/meta"
	"ringlog/replication/salvage"
)

func TestRefillOfAReusedEpochIsNoAcceptedLoss(t *testing.T) {
	for since, want := range map[int32]salvage.Reason{0: salvage.ReasonUncommitted, 5: salvage.ReasonRefill} {
		s := suspect{topic: &meta.Topic{}, partition: &meta.Partition{LeaderEpoch: 5, UnprovenEpoch: 5}, origin: meta.LogOrigin{Standing: meta.StandingReplaced, Since: since}}
		if r, _ := s.request(salvage.Divergence{LastEpoch: 5}, false); r.Reason != want || r.Accepted != (since == 0) {
			t.Errorf("review since %d: %+v", since, r)
		}
	}
}

func TestRemovedReplicaKeepsItsTailAfterAnElectionThatTheMetadataForgot(t *testing.T) {
	for epoch, want := range map[int32]bool{5: false, 500: true} {
		s := suspect{topic: &meta.Topic{}, partition: &meta.Partition{LeaderEpoch: epoch}}
		if _, needed := s.request(salvage.Divergence{LastEpoch: 3}, false); needed != want {
			t.Errorf("at leader epoch %d, the tail is set aside: %v", epoch, needed)
		}
	}
}
