package cluster

import (
	"testing"
	"testing/synctest"

	"ringlog/cluster/peer"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

func TestOnlyAVoterInAnotherClustersPlaceSupplantsIt(t *testing.T) {
	founded, recovered := peer.Identity{ClusterID: "c", NodeID: 1}, peer.Identity{ClusterID: "c", NodeID: 1, Recovered: true}
	other, refounded := peer.Identity{ClusterID: "old"}, peer.Identity{ClusterID: "c", Generation: [16]byte{1}}
	for name, c := range map[string]struct {
		self, caller peer.Identity
		sought       int32
		want         bool
	}{
		"another cluster id":       {founded, other, 1, true},
		"founded with the same id": {founded, refounded, 1, true},
		"a member":                 {founded, founded, 1, false},
		"a reused address":         {founded, other, 2, false},
		"an empty node":            {peer.Identity{NodeID: 1}, other, 1, false},
		"left behind by recover":   {recovered, refounded, 1, false},
		"a recovered copy":         {refounded, recovered, 0, false},
	} {
		if supplants(c.self, c.caller, c.sought) != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}

func TestOnlyAServingGenerationSplitsTheCluster(t *testing.T) {
	recovered := peer.Identity{ClusterID: "c", Generation: [16]byte{1}, Recovered: true, HasQuorum: true}
	restored, leftBehind := peer.Identity{ClusterID: "c", HasQuorum: true}, peer.Identity{ClusterID: "c"}
	if !splits(recovered, restored) || !splits(restored, recovered) || splits(recovered, leftBehind) || splits(leftBehind, recovered) || splits(recovered, recovered) {
		t.Error("want a split only between two generations that have a quorum")
	}
	for name, other := range map[string]peer.Identity{
		"founded again":   {ClusterID: "c", Generation: [16]byte{2}, HasQuorum: true},
		"another cluster": {ClusterID: "d", Generation: [16]byte{2}, Recovered: true, HasQuorum: true},
	} {
		if splits(restored, other) {
			t.Errorf("%s counts as a split", name)
		}
	}
}

func TestBrokerLearnsWhatOnlyTheControllerWasTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller, late := revisedNode(t, "k"), revisedNode(t, "k")
		late.options.Self.NodeID, late.conflicts.reports = 2, map[int32]ConflictReport{}
		for _, n := range []*Node{controller, late} {
			mustPropose(t, n, meta.StartBroker{ID: 1})
			mustPropose(t, n, meta.FenceBroker{ID: 1, Epoch: epochOf(n.image(), 1)})
		}
		controller.conflicts.current.Store(true)
		controller.noteConflict(1, adminwire.MetadataConflict{}, meta.Withdrawal{AllACLs: true})
		controller.noteConflict(7, adminwire.MetadataConflict{}, meta.Withdrawal{})
		controller.noteSought(peer.Identity{ClusterID: "old", NodeID: 3}, 0)
		for _, strangers := range []int{1, 0} {
			found, err := controller.serveNotices(t.Context(), struct{}{})
			late.takeNotices(found)
			if got := late.conflictReports(); err != nil || len(got) != 1 || !got[0].Withdrawal.AllACLs || len(late.Strangers()) != strangers {
				t.Errorf("reports %+v, strangers %+v, %v", got, late.Strangers(), err)
			}
			controller.began = controller.began.Add(-conflictLifetime - 1)
		}
	})
}

func TestStrangerIsForgottenOnceItHasJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := revisedNode(t, "k")
		if n.noteSought(peer.Identity{ClusterID: "old", NodeID: 1, Address: "a"}, 0); len(n.Strangers()) != 1 {
			t.Fatal("it is not reported")
		}
		if mustPropose(t, n, meta.StartBroker{ID: 1}); len(n.Strangers()) != 0 {
			t.Error("it is still reported")
		}
	})
}
