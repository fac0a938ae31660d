// Package raftnode is one node of the metadata quorum as a state machine: etcd raft and meta.Apply over a storage
// interface, without goroutines, clocks or sockets. raftctl drives it in a broker.
//
// This package is implementation, and can change in any release.
package raftnode

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"ringlog/internal/base/planted"
	"ringlog/meta"
)

const (
	electionTicks  = 10
	heartbeatTicks = 2
	// splitVoteTicks is how long the first of two rival candidates waits for other votes before it campaigns again.
	splitVoteTicks = 3
	// committedBytesPerRound is about how much of the log one Advance applies.
	committedBytesPerRound = 256 << 10
)

// Outcomes of proposals that were not applied here. raftctl exports them.
var (
	ErrNoLeader       = errors.New("raftctl: the quorum has no leader")
	ErrUnknownOutcome = errors.New("raftctl: the command may or may not be applied")
)

// Storage is raft's durable state.
type Storage interface {
	raft.Storage
	// Save makes the hard state, entries and snapshot of ready durable.
	Save(ready *raft.Ready) error
}

// Node is one member of the quorum. After any input, its owner calls Advance while Raft.HasReady.
type Node struct {
	// Raft is exposed for status and delivery reports.
	Raft *raft.RawNode
	// Observe, if set, is called for each command that is applied and each snapshot that is installed, then with a nil command.
	Observe func(before, after *meta.Image, command meta.Command)

	storage     Storage
	image       *meta.Image
	conf        *raftpb.ConfState
	appliedTerm uint64
	// session and sequence identify this process's proposals; pending has the term in which each was made.
	session, sequence uint64
	pending           map[uint64]uint64
	// campaignIn counts the ticks until an early election, if positive.
	campaignIn int
	// led counts the ticks as leader, and silent those since the last message from a leader.
	led, silent int
	// initialCommit is the commit index that was stored at startup.
	initialCommit uint64
	diverged      error
}

// Outcome is what became of a proposal.
type Outcome struct {
	Sequence uint64
	Result   meta.Result
	Err      error
}

// New starts a node from the image of its storage's snapshot. session must differ for every process.
func New(id int32, storage Storage, image *meta.Image, session uint64, logger raft.Logger) (n *Node, err error) {
	n = &Node{storage: storage, image: image, session: session, pending: make(map[uint64]uint64)}
	hard, conf, err := storage.InitialState()
	if err != nil {
		return nil, err
	}
	n.conf, n.initialCommit = conf, hard.GetCommit()
	if n.appliedTerm, err = storage.Term(image.Index); err != nil {
		return nil, err
	}
	n.Raft, err = raft.NewRawNode(&raft.Config{
		ID: RaftID(image, id), Storage: storage, Applied: image.Index, Logger: logger,
		ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks,
		MaxSizePerMsg: messageBytesMax, MaxCommittedSizePerReady: committedBytesPerRound, MaxInflightMsgs: 64, MaxUncommittedEntriesSize: 64 << 20,
		PreVote: true, CheckQuorum: true, StepDownOnRemoval: true,
	})
	return n, err
}

// Image returns the newest image.
func (n *Node) Image() *meta.Image { return n.image }

// Applied returns the term and the configuration at the image's index, as a snapshot needs them.
func (n *Node) Applied() (term uint64, conf *raftpb.ConfState) { return n.appliedTerm, n.conf }

// Tick advances time by a tenth of the election timeout. A sole voter campaigns without waiting for that.
func (n *Node) Tick() {
	n.Raft.Tick()
	status := n.Raft.BasicStatus()
	if status.Lead == raft.None && (n.campaignIn == 1 || slices.Equal(n.conf.GetVoters(), []uint64{status.ID})) {
		_ = n.Raft.Campaign()
	}
	n.campaignIn = max(n.campaignIn-1, 0)
	if n.led, n.silent = n.led+1, n.silent+1; status.Lead != status.ID {
		n.led = 0
	}
}

// QuietTicks returns how many of the next ticks have no effect but to count. The owner may put them off until the
// tick after them is due, or until just before its next input.
func (n *Node) QuietTicks() int {
	switch status := n.Raft.BasicStatus(); status.Lead {
	case raft.None:
		return 0
	case status.ID:
		return heartbeatTicks - 1 - n.led%heartbeatTicks
	}
	return max(electionTicks-1-n.silent, 0)
}

// PeerDied reports that a node's process is gone. If it was the leader, the voters campaign in turn without
// waiting for the election timeout. PreVote makes a false report harmless.
func (n *Node) PeerDied(node int32) {
	status := n.Raft.BasicStatus()
	if NodeID(status.Lead) != node {
		return
	}
	_ = n.Raft.ForgetLeader()
	others := slices.DeleteFunc(slices.Sorted(slices.Values(n.conf.GetVoters())), func(id uint64) bool { return id == status.Lead })
	n.campaignIn = 1 + 2*slices.Index(others, status.ID)
}

// Resign hands the leadership, if this node has it, to the most advanced live voter. It reports whether it tried.
func (n *Node) Resign() bool {
	status := n.Raft.BasicStatus()
	var best, match uint64
	n.Raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id != status.ID && !p.IsLearner && n.image.Alive(NodeID(id)) && p.Match > match {
			best, match = id, p.Match
		}
	})
	if status.Lead != status.ID || best == raft.None {
		return false
	}
	n.Raft.TransferLeader(best)
	return true
}

// ResignTo is Resign with a chosen voter.
func (n *Node) ResignTo(voter int32) bool {
	status := n.Raft.BasicStatus()
	if status.Lead == status.ID {
		n.Raft.TransferLeader(RaftID(n.image, voter))
	}
	return status.Lead == status.ID
}

// Step takes a message from another node. A forwarded proposal is valid only in the term in which it was made,
// which lets its proposer tell for certain that it was lost.
func (n *Node) Step(m *raftpb.Message) {
	if n.diverged == nil {
		n.diverged = n.checkMessage(m)
	}
	if n.diverged != nil || n.acknowledgesOtherLog(m) {
		return
	}
	if m.GetType() == raftpb.MessageType_MsgProp {
		if len(m.Entries) != 1 || m.Entries[0].GetTerm() != n.Raft.BasicStatus().GetTerm() {
			return
		}
		if _, err := Decode(m.Entries[0]); err != nil {
			return // once committed, it would stop every node
		}
	}
	_ = n.Raft.Step(m)
	if m.GetType() == raftpb.MessageType_MsgVote {
		if s := n.Raft.BasicStatus(); s.RaftState == raft.StateCandidate && s.GetTerm() == m.GetTerm() && s.ID < m.GetFrom() {
			n.campaignIn = splitVoteTicks
		}
	}
	if kind := m.GetType(); (kind == raftpb.MessageType_MsgHeartbeat || kind == raftpb.MessageType_MsgApp) && m.GetTerm() == n.Raft.BasicStatus().GetTerm() {
		n.silent = 0
	}
}

// Propose submits a command and returns the sequence number of its Outcome. There is none if the network loses it.
func (n *Node) Propose(p Proposal) (uint64, error) {
	status := n.Raft.BasicStatus()
	if p.Term != 0 && p.Term != status.GetTerm() {
		return 0, ErrNoLeader
	}
	n.sequence++
	entry, err := p.entry(n.session, n.sequence, status.GetTerm())
	if err != nil {
		return 0, err
	}
	if n.Raft.Step(&raftpb.Message{Type: raftpb.MessageType_MsgProp.Enum(), From: &status.ID, Entries: []*raftpb.Entry{entry}}) != nil {
		return 0, ErrNoLeader
	}
	n.pending[n.sequence] = status.GetTerm()
	return n.sequence, nil
}

// Abandon forgets a proposal whose outcome is no longer awaited.
func (n *Node) Abandon(sequence uint64) { delete(n.pending, sequence) }

// Advance persists and applies one raft.Ready, and returns the messages to send. An error ends the node.
func (n *Node) Advance() (messages []*raftpb.Message, outcomes []Outcome, err error) {
	ready := n.Raft.Ready()
	if err := n.storage.Save(&ready); err != nil {
		return nil, nil, err
	}
	if !raft.IsEmptySnap(ready.Snapshot) {
		installed, err := meta.DecodeImage(ready.Snapshot.GetData())
		if err != nil {
			return nil, nil, fmt.Errorf("snapshot from the leader: %w", err)
		}
		n.observe(n.image, installed, nil)
		at := ready.Snapshot.GetMetadata()
		n.image, n.conf, n.appliedTerm = installed.WithController(n.image.ControllerID), at.GetConfState(), at.GetTerm()
		outcomes = n.fail(outcomes, n.appliedTerm+1, ErrUnknownOutcome)
	}
	if ready.SoftState != nil {
		n.image = n.image.WithController(NodeID(ready.SoftState.Lead))
	}
	for _, entry := range ready.CommittedEntries {
		if outcomes, err = n.apply(outcomes, entry); err != nil {
			return nil, outcomes, err
		}
	}
	n.Raft.Advance(ready)
	return mergeAppends(ready.Messages), outcomes, nil
}

func (n *Node) apply(outcomes []Outcome, entry *raftpb.Entry) ([]Outcome, error) {
	e, err := Decode(entry)
	if err != nil {
		return outcomes, err
	}
	if entry.GetTerm() > n.appliedTerm {
		n.appliedTerm = entry.GetTerm()
		outcomes = n.fail(outcomes, n.appliedTerm, ErrNoLeader)
	}
	if e.Command == nil {
		n.image = n.image.WithIndex(entry.GetIndex())
		return outcomes, nil
	}
	before, outcome := n.image, Outcome{Sequence: e.Sequence}
	n.image, _, outcome.Result, outcome.Err = meta.Apply(before, entry.GetIndex(), e.Command)
	n.observe(before, n.image, e.Command)
	if entry.GetType() == raftpb.EntryType_EntryConfChange {
		n.reconfigure(before)
	}
	if _, awaited := n.pending[e.Sequence]; awaited && e.Session == n.session {
		delete(n.pending, e.Sequence)
		outcomes = append(outcomes, outcome)
	}
	return outcomes, nil
}

func (n *Node) observe(before, after *meta.Image, command meta.Command) {
	if n.Observe != nil {
		n.Observe(before, after, command)
	}
}

// fail ends the pending proposals of terms before the given one.
func (n *Node) fail(outcomes []Outcome, term uint64, err error) []Outcome {
	for _, sequence := range slices.Sorted(maps.Keys(n.pending)) {
		if n.pending[sequence] < term {
			delete(n.pending, sequence)
			outcomes = append(outcomes, Outcome{Sequence: sequence, Err: err})
		}
	}
	return outcomes
}

// Current reports whether the image holds everything committed before this term. A new leader's does not until it has
// applied an entry of its own.
func (n *Node) Current() bool {
	status := n.Raft.BasicStatus()
	return n.appliedTerm == status.GetTerm() || planted.ControlEarly.On()
}
