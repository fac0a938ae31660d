package raftctl

import (
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

func TestCommitDoesNotRewriteTheSnapshot(t *testing.T) {
	dir, who, first := t.TempDir(), identity{nodeID: 1, clusterID: "c"}, position{index: 1, term: 1}
	if err := createStore(dir, who, snapshot{at: first, voters: []uint64{2}}); err != nil {
		t.Fatal(err)
	}
	s, err := openStore(dir, who)
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	allocated := func() int64 { stats := s.db.Stats(); return stats.TxStats.GetPageAlloc() }
	for term := uint64(2); term < 5; term++ {
		if err := s.compact(first, make([]byte, 1<<20)); err != nil {
			t.Fatal(err)
		}
		before := allocated()
		if err := s.Save(&raft.Ready{HardState: &raftpb.HardState{Term: &term, Vote: new(uint64(0)), Commit: &first.index}, MustSync: true}); err != nil {
			t.Fatal(err)
		}
		if written := allocated() - before; written == 0 || written > 1<<19 {
			t.Errorf("saving the hard state wrote %d bytes", written)
		}
	}
}
