package raftnode

import (
	"go.etcd.io/raft/v3/raftpb"

	"ringlog/internal/base/planted"
	"ringlog/meta"
)

// RaftID returns a node's id in raft: its incarnation in the upper half, its node id plus one in the lower. A node
// that lost its disk therefore never votes under its old identity.
func RaftID(image *meta.Image, node int32) uint64 {
	m, _ := image.Member(node)
	if planted.ReuseRaftID.On() {
		m.Incarnation = 0
	}
	return uint64(m.Incarnation)<<32 | (uint64(node) + 1)
}

// NodeID is the inverse of RaftID. It returns -1 for raft.None.
func NodeID(id uint64) int32 { return int32(id) - 1 }

// ConfState returns raft's configuration for a clustered image, which is its only source.
func ConfState(image *meta.Image) *raftpb.ConfState {
	conf := &raftpb.ConfState{}
	for _, m := range image.Members() {
		if m.Voter {
			conf.Voters = append(conf.Voters, RaftID(image, m.ID))
		} else {
			conf.Learners = append(conf.Learners, RaftID(image, m.ID))
		}
	}
	return conf
}

// reconfigure tells raft how a command changed the members. A command adds or removes at most one voter.
func (n *Node) reconfigure(before *meta.Image) {
	change := func(kind raftpb.ConfChangeType, id uint64) {
		n.conf = n.Raft.ApplyConfChange(&raftpb.ConfChange{Type: &kind, NodeId: &id})
	}
	for _, old := range before.Members() {
		if n.image.Retired(old.ID, old.Incarnation) {
			change(raftpb.ConfChangeType_ConfChangeRemoveNode, RaftID(before, old.ID))
		}
	}
	for _, m := range n.image.Members() {
		switch old, _ := before.Member(m.ID); {
		case old == m:
		case m.Voter:
			change(raftpb.ConfChangeType_ConfChangeAddNode, RaftID(n.image, m.ID))
		default:
			change(raftpb.ConfChangeType_ConfChangeAddLearnerNode, RaftID(n.image, m.ID))
		}
	}
}
