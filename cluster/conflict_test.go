package cluster

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/cluster/peer"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/raftctl"
)

// revisedNode is the only voter of a cluster in which key was stored.
func revisedNode(t *testing.T, key meta.Secret) *Node {
	n := offlineNode(t, raftctl.Options{NodeID: 1, Level: 3, Transport: discardingTransport{}})
	n.self.Store(&peer.Identity{ClusterID: "c"})
	mustPropose(t, n, meta.JoinCluster{ID: 1, PeerAddress: "a"})
	mustPropose(t, n, meta.AlterAccess{DecoyKey: key})
	return n
}

func TestRunningNodeStopsWhenTheQuorumLacksItsRevision(t *testing.T) {
	for key, want := range map[meta.Secret]error{"own": nil, "other": raftctl.ErrDiverged} {
		synctest.Test(t, func(t *testing.T) {
			n, quorum := revisedNode(t, "own"), revisedNode(t, key)
			n.options.Self.NodeID, n.calls.endpoint.NodeID = 2, 2
			n.calls.endpoint.Send = func(ctx context.Context, _ int32, method string, body []byte) ([]byte, error) {
				return quorum.calls.endpoint.Serve(ctx, 2, method, body)
			}
			var failure error
			n.options.Fatal = func(err error) { failure = err }
			n.ctx, n.cancel = context.WithCancelCause(t.Context())
			n.options.Stored = meta.NewImage()
			n.epoch.Store(1)
			time.AfterFunc(2*revisionCheckInterval, func() { n.cancel(nil) })
			if n.watchRevision(); !errors.Is(failure, want) {
				t.Errorf("got %v, want %v", failure, want)
			}
		})
	}
}

func TestConflictIsReportedUntilTheNodeRegistersOrFallsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := revisedNode(t, "k")
		for id, cluster := range map[int32]string{1: "c", 2: "c", 3: "another"} {
			from, to := net.Pipe()
			go func() { _ = peer.WriteJSON(from, meta.Withdrawal{}) }()
			if err := errors.Join(n.receiveConflict(peer.Identity{ClusterID: cluster, NodeID: id}, adminwire.MetadataConflict{}, to), to.Close()); err != nil {
				t.Fatal(err)
			}
		}
		for step, want := range []int{2, 1, 0} {
			if got := n.Conflicts(); len(got) != want {
				t.Errorf("step %d: %+v", step, got)
			}
			if step == 0 {
				mustPropose(t, n, meta.StartBroker{ID: 1})
			} else {
				n.began = n.began.Add(-conflictLifetime - 1)
			}
		}
	})
}

func TestConflictOfAFencedMemberOutlastsItsProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := revisedNode(t, "k")
		mustPropose(t, n, meta.StartBroker{ID: 1})
		epoch := epochOf(n.image(), 1)
		mustPropose(t, n, meta.FenceBroker{ID: 1, Epoch: epoch})
		n.noteConflict(1, adminwire.MetadataConflict{}, meta.Withdrawal{})
		if n.began = n.began.Add(-conflictLifetime - 1); len(n.Conflicts()) != 1 {
			t.Error("the conflict ended because the node was stopped")
		}
		if mustPropose(t, n, meta.StartBroker{ID: 1, PreviousEpoch: epoch}); len(n.Conflicts()) != 0 {
			t.Error("the conflict outlasts a registration")
		}
	})
}

func TestReplacementIsNoConflictAndEndsWhenAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := revisedNode(t, "k")
		if n.noteConflict(2, adminwire.MetadataConflict{Replaced: true, Summary: "user: 1"}, meta.Withdrawal{}); len(n.Conflicts()) != 0 || len(n.Replacements()) != 1 {
			t.Errorf("conflicts %v, replacements %v", n.Conflicts(), n.Replacements())
		}
		if n.noteConflict(2, adminwire.MetadataConflict{Replaced: true}, meta.Withdrawal{}); len(n.Replacements()) != 0 {
			t.Error("the report outlasts its acknowledgement")
		}
	})
}

func TestStoredReportEndsWithItsGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := revisedNode(t, "k")
		n.conflicts.reports = map[int32]ConflictReport{2: {Generation: n.image().Generation()}, 3: {Generation: [16]byte{9}}}
		if got := n.Conflicts(); len(got) != 1 {
			t.Errorf("%+v", got)
		}
	})
}

func TestDirectoryThatWasReplacedAfterARestoreStaysRetired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quorum := revisedNode(t, "k").image()
		m, _ := quorum.Member(1)
		self := peer.Identity{NodeID: 1, DirectoryID: m.DirectoryID, Incarnation: m.Incarnation}
		replaced, successor := self, self
		replaced.DirectoryID[0]++
		successor.DirectoryID, successor.Incarnation = replaced.DirectoryID, m.Incarnation+1
		if replacedIn(quorum, self) || !replacedIn(quorum, replaced) || replacedIn(quorum, successor) {
			t.Error("only a directory whose id a later one has taken is replaced")
		}
	})
}
