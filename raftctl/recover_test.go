package raftctl

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"ringlog/meta"
	"ringlog/raftctl/raftnode"
)

// The lost voters may have committed an entry without telling the survivor.
func TestReadSurvivorAppliesUncommittedEntries(t *testing.T) {
	dir, who := t.TempDir(), identity{nodeID: 1, clusterID: "c"}
	if err := create(dir, who, []int32{1, 2, 3}, meta.RaiseLevel{}); err != nil {
		t.Fatal(err)
	}
	s, err := openStore(dir, who)
	if err != nil {
		t.Fatal(err)
	}
	data := raftnode.Encode(meta.StartBroker{ID: 7}).Data
	data[0] = 1 // the envelope's version
	ready := &raft.Ready{
		HardState: &raftpb.HardState{Term: new(uint64(5)), Commit: new(uint64(1))},
		Entries:   []*raftpb.Entry{{Index: new(uint64(2)), Term: new(uint64(2))}, {Index: new(uint64(3)), Term: new(uint64(3)), Data: data}},
	}
	if err := errors.Join(s.Save(ready), s.close()); err != nil {
		t.Fatal(err)
	}
	survivor, err := ReadSurvivor(dir, 1, "c")
	if err != nil {
		t.Fatal(err)
	}
	if !survivor.Image.Alive(7) || survivor.Image.Index != 3 || survivor.LastTerm != 3 {
		t.Errorf("term %d, index %d, brokers %v", survivor.LastTerm, survivor.Image.Index, survivor.Image.Brokers())
	}
	if _, err := ReadSurvivor(dir, 2, "c"); !errors.Is(err, ErrWrongNode) {
		t.Errorf("another node's store: %v", err)
	}
}
