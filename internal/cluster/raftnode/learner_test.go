package raftnode

import (
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

func TestLearnerForgetsASilentLeader(t *testing.T) {
	n := nodeWithLog(t, "x", 11, 2)
	n.conf = n.Raft.ApplyConfChange(&raftpb.ConfChange{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(2))})
	for range 2 {
		n.Step(&raftpb.Message{Type: raftpb.MessageType_MsgHeartbeat.Enum(), From: new(uint64(3)), To: new(uint64(2)), Term: new(uint64(2))})
		for tick := range learnerPatienceTicks {
			if n.Raft.BasicStatus().Lead != 3 {
				t.Fatalf("no leader after %d ticks", tick)
			}
			n.Tick()
		}
		if lead := n.Raft.BasicStatus().Lead; lead != raft.None {
			t.Fatalf("node %d still leads", lead)
		}
	}
}
