package raftctl

import (
	"testing"

	"ringlog/meta"
)

func TestRevisionIsStoredAsCommittedBeforeItIsShown(t *testing.T) {
	dir, crashed := t.TempDir(), t.TempDir()
	c, who := startFresh(t, dir), testOptions()
	for _, command := range []meta.Command{meta.RaiseLevel{Level: 3}, meta.JoinCluster{ID: who.NodeID, PeerAddress: "a"}, meta.AlterAccess{DecoyKey: "k"}} {
		propose[meta.Applied](t, c, command)
	}
	if err := KeepCopy(dir, Path(crashed)); err != nil {
		t.Fatal(err)
	}
	stored, err := ReadSurvivor(crashed, who.NodeID, who.ClusterID)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := stored.Committed.Revision(), c.Image().Revision(); got != want || want.Number == 0 {
		t.Errorf("after a crash the committed revision is %+v, want %+v", got, want)
	}
}
