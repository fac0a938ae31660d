package raftnode

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"ringlog/meta"
)

func TestSnapshotOfARestoredQuorumIsNotInstalled(t *testing.T) {
	apply := func(image *meta.Image, commands ...meta.Command) *meta.Image {
		for _, command := range commands {
			image, _, _, _ = meta.Apply(image, image.Index+1, command)
		}
		return image
	}
	base := apply(meta.NewImage(), meta.FormatCluster{ClusterID: "c"}, meta.JoinCluster{ID: 1, PeerAddress: "a"}, meta.RaiseLevel{Level: 3})
	changed := apply(base, meta.StartBroker{ID: 1}, meta.AlterAccess{DecoyKey: "own"})
	started, _ := changed.Broker(1)
	restart := meta.StartBroker{ID: 1, PreviousEpoch: started.Epoch}
	own, twin := apply(changed, meta.SkipProducerIDs{Count: 1}, restart), apply(changed, meta.SkipProducerIDs{Count: 2}, restart)
	aged := apply(base, meta.StartBroker{ID: 1})
	for range 1300 {
		b, _ := aged.Broker(1)
		aged = apply(aged, meta.StartBroker{ID: 1, PreviousEpoch: b.Epoch}, meta.AlterAccess{})
	}
	for name, c := range map[string]struct {
		snapshot *meta.Image
		diverged bool
	}{
		"restored, and its revisions have aged": {aged.WithIndex(9000), true},
		"the same changes, but not a restart":   {changed.WithIndex(9000), true},
		"another restart at the same index":     {twin.WithIndex(9000), true},
		"a later restart":                       {apply(own, meta.SkipProducerIDs{Count: 3}).WithIndex(9000), false},
		"a later state":                         {apply(own, meta.AlterAccess{}).WithIndex(9000), false},
		"a delayed earlier state":               {base.WithIndex(11), false},
		"restored, then only restarts":          {base.WithIndex(9000), true},
		"restored, then changed":                {apply(base, meta.AlterAccess{}, meta.AlterAccess{}).WithIndex(9000), true},
	} {
		n := nodeWithLog(t, "x", 12, 3, 3, 3)
		n.image = own.WithIndex(12)
		at := &raftpb.SnapshotMetadata{Index: &c.snapshot.Index, Term: new(uint64(3))}
		err := n.checkMessage(&raftpb.Message{Type: raftpb.MessageType_MsgSnap.Enum(), Term: new(uint64(4)), Snapshot: &raftpb.Snapshot{Metadata: at, Data: meta.AppendImage(nil, c.snapshot)}})
		if errors.Is(err, ErrDiverged) != c.diverged {
			t.Errorf("%s: %v", name, err)
		}
	}
}
