package raftnode

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"go.etcd.io/raft/v3/raftpb"

	"ringlog/meta"
)

// ErrDiverged stops a node whose log cannot be reconciled with the quorum's by raft, which assumes that no disk
// returns to an earlier state. The node has to rejoin from a snapshot.
var ErrDiverged = errors.New("raftctl: the metadata log does not match the quorum's; a data directory was probably restored from a copy")

// ErrBehind accompanies ErrDiverged if the log has only lost its end.
var ErrBehind = errors.New("the log has lost entries")

// Mark identifies an entry of the log. Sum is 0 if the entry is empty or compacted.
type Mark struct {
	Index, Term uint64
	Sum         uint32
}

// History is how far a node's log reaches.
type History struct {
	Committed, Last Mark
}

// History describes the stored log.
func (n *Node) History() History {
	last, _ := n.storage.LastIndex()
	return History{Committed: n.mark(n.committed()), Last: n.mark(last)}
}

// committed returns an index up to which the stored log is final.
func (n *Node) committed() uint64 { return max(n.image.Index, n.initialCommit) }

// mark returns a Term of 0 for an entry that is not stored.
func (n *Node) mark(index uint64) Mark {
	m := Mark{Index: index}
	var err error
	if m.Term, err = n.storage.Term(index); err != nil {
		return Mark{Index: index}
	}
	if entries, err := n.storage.Entries(index, index+1, math.MaxUint64); err == nil && len(entries) == 1 {
		m.Sum = crc32.ChecksumIEEE(entries[0].GetData())
	}
	return m
}

// Conflicts reports whether another node's log belongs to a different history. This node must have applied an entry
// that was proposed after the other one last took part in the quorum. Entries are compared by content too, because
// two histories can use the same term.
func (n *Node) Conflicts(other History) bool {
	applied, committed, last := n.image.Index, n.mark(other.Committed.Index), n.mark(other.Last.Index)
	differs := func(a, b Mark) bool { return a.Sum != 0 && b.Sum != 0 && a.Sum != b.Sum }
	return other.Last.Term > n.appliedTerm || other.Last.Term == n.appliedTerm && other.Last.Index >= applied ||
		other.Committed.Index >= applied || committed.Term != 0 && committed.Term != other.Committed.Term ||
		differs(committed, other.Committed) || last.Term == other.Last.Term && differs(last, other.Last)
}

// Err returns ErrDiverged once a leader's message has shown it. The node then ignores all messages.
func (n *Node) Err() error { return n.diverged }

// checkMessage finds the messages on which raft would panic, or acknowledge entries that it does not have.
func (n *Node) checkMessage(m *raftpb.Message) error {
	if m.GetTerm() < n.Raft.BasicStatus().GetTerm() {
		return nil
	}
	switch m.GetType() {
	case raftpb.MessageType_MsgHeartbeat:
		if last, _ := n.storage.LastIndex(); m.GetCommit() > last {
			return fmt.Errorf("%w: %w: this node had acknowledged entry %d, but its log ends at %d", ErrDiverged, ErrBehind, m.GetCommit(), last)
		}
	case raftpb.MessageType_MsgSnap:
		return n.checkSnapshot(m.GetSnapshot())
	case raftpb.MessageType_MsgApp:
		err := n.checkEntry(m.GetIndex(), m.GetLogTerm())
		for i := 0; err == nil && i < len(m.Entries); i++ {
			err = cmp.Or(n.checkEntry(m.Entries[i].GetIndex(), m.Entries[i].GetTerm()), n.checkContent(m.Entries[i]))
		}
		return err
	}
	return nil
}

// checkSnapshot also keeps a restored quorum that has grown past this log from replacing it unnoticed.
func (n *Node) checkSnapshot(snapshot *raftpb.Snapshot) error {
	at := snapshot.GetMetadata()
	if at.GetIndex() <= n.committed() {
		return n.checkEntry(at.GetIndex(), at.GetTerm())
	}
	switch image, err := meta.DecodeImage(snapshot.GetData()); {
	case err != nil: // Advance reports it
	case image.LacksChangesOf(n.image):
		return fmt.Errorf("%w: the leader's snapshot lacks changes that are committed here", ErrDiverged)
	case image.LacksRegistrationsOf(n.image):
		return fmt.Errorf("%w: the leader's snapshot lacks a registration that is committed here", ErrDiverged)
	case n.image.HasRevisions() && !image.HasChangesOf(n.image):
		return fmt.Errorf("%w: the leader's snapshot is too far ahead to show that it has the changes committed here", ErrDiverged)
	}
	return nil
}

// checkEntry compares an entry of the leader with the committed part of this log.
func (n *Node) checkEntry(index, term uint64) error {
	if index > n.committed() {
		return nil
	}
	own, err := n.storage.Term(index)
	if err != nil { // compacted, so its term is at most that of the image
		own = min(term, n.appliedTerm)
	}
	if own != term {
		return fmt.Errorf("%w: the leader's entry %d has term %d, which differs from the one committed here", ErrDiverged, index, term)
	}
	return nil
}

// checkContent finds a restored quorum that has elected a leader in a term that this log already has.
func (n *Node) checkContent(entry *raftpb.Entry) error {
	if last, _ := n.storage.LastIndex(); entry.GetIndex() > last {
		return nil
	}
	if own := n.mark(entry.GetIndex()); own.Term == entry.GetTerm() && own.Sum != 0 && own.Sum != crc32.ChecksumIEEE(entry.GetData()) {
		return fmt.Errorf("%w: the leader's entry %d differs from the one that this node has from the same term", ErrDiverged, entry.GetIndex())
	}
	return nil
}

// acknowledgesOtherLog reports whether a follower has committed entries that this leader never had. Raft would count
// that as a copy of its own next entries, and not send those from which the follower can tell.
func (n *Node) acknowledgesOtherLog(m *raftpb.Message) bool {
	if m.GetType() != raftpb.MessageType_MsgAppResp || m.GetReject() || m.GetTerm() != n.Raft.BasicStatus().GetTerm() {
		return false
	}
	last, _ := n.storage.LastIndex()
	return m.GetIndex() > last
}
