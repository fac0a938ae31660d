package raftnode

import (
	"errors"
	"io"
	"log"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"ringlog/meta"
)

// steppedMember is a node with its storage in memory and the outcomes of its proposals.
type steppedMember struct {
	*Node
	store    *steppedStore
	outcomes map[uint64]Outcome
}

type steppedStore struct {
	*raft.MemoryStorage
	failure error
}

func (s *steppedStore) Save(ready *raft.Ready) (err error) {
	if !raft.IsEmptySnap(ready.Snapshot) {
		err = s.ApplySnapshot(ready.Snapshot)
	}
	if !raft.IsEmptyHardState(ready.HardState) {
		err = errors.Join(err, s.SetHardState(ready.HardState))
	}
	return errors.Join(err, s.Append(ready.Entries), s.failure)
}

// steppedQuorum is the voters 0, 1 and 2 and the learner 3, in one goroutine. Node 0 is the first leader.
type steppedQuorum struct {
	*testing.T
	members []*steppedMember
	drop    func(*raftpb.Message) bool
}

func newSteppedQuorum(t *testing.T) *steppedQuorum {
	q, image := &steppedQuorum{T: t}, meta.NewImage()
	apply := func(command meta.Command) {
		var err error
		image, _, _, err = meta.Apply(image, image.Index+1, command)
		q.check(err)
	}
	apply(meta.FormatCluster{ClusterID: "c"})
	for id := range int32(4) {
		apply(meta.JoinCluster{ID: id, PeerAddress: "a", Voters: 3})
		apply(meta.StartBroker{ID: id})
	}
	for _, m := range image.Members()[1:3] {
		apply(meta.ChangeMember{ID: m.ID, Incarnation: m.Incarnation, Op: meta.MemberPromote})
	}
	for id := range int32(4) {
		store, at := &steppedStore{MemoryStorage: raft.NewMemoryStorage()}, &raftpb.SnapshotMetadata{Index: new(image.Index), Term: new(uint64(1)), ConfState: ConfState(image)}
		q.check(store.Save(&raft.Ready{Snapshot: &raftpb.Snapshot{Metadata: at}, HardState: &raftpb.HardState{Term: at.Term, Commit: at.Index}}))
		node, err := New(id, store, image, uint64(100+id), &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)})
		q.check(err)
		q.members = append(q.members, &steppedMember{node, store, map[uint64]Outcome{}})
	}
	q.elect(0)
	return q
}

func (q *steppedQuorum) check(err error) {
	q.Helper()
	if err != nil {
		q.Fatal(err)
	}
}

// run delivers messages until there are none.
func (q *steppedQuorum) run() {
	q.Helper()
	for busy := true; busy; {
		busy = false
		for _, m := range q.members {
			for ; m.Raft.HasReady(); busy = true {
				messages, outcomes, err := m.Advance()
				q.check(err)
				for _, outcome := range outcomes {
					m.outcomes[outcome.Sequence] = outcome
				}
				for _, message := range messages {
					if to := q.members[NodeID(message.GetTo())]; to.Raft.BasicStatus().ID == message.GetTo() && (q.drop == nil || !q.drop(message)) {
						to.Step(message)
					}
				}
			}
		}
	}
}

func (q *steppedQuorum) elect(id int32) {
	q.Helper()
	for _, m := range q.members {
		_ = m.Raft.ForgetLeader()
	}
	q.check(q.members[id].Raft.Campaign())
	if q.run(); q.members[id].Image().ControllerID != id {
		q.Fatalf("node %d was not elected", id)
	}
}

// reconnect ends all message loss, and lets the leader send heartbeats.
func (q *steppedQuorum) reconnect(leader int32) {
	q.drop = nil
	for range 2 * heartbeatTicks {
		q.members[leader].Tick()
		q.run()
	}
}

func (q *steppedQuorum) propose(on int32, command meta.Command) uint64 {
	q.Helper()
	sequence, err := q.members[on].Propose(Encode(command))
	q.check(err)
	q.run()
	return sequence
}

func (q *steppedQuorum) fence(id int32) meta.Command {
	b, _ := q.members[0].Image().Broker(id)
	return meta.FenceBroker{ID: id, Epoch: b.Epoch}
}

func cutOff(id int32) func(*raftpb.Message) bool {
	return func(m *raftpb.Message) bool { return NodeID(m.GetFrom()) == id || NodeID(m.GetTo()) == id }
}

func TestProposalReportedAsLostIsNeverApplied(t *testing.T) {
	q := newSteppedQuorum(t)
	var delayed *raftpb.Message
	q.drop = func(m *raftpb.Message) bool { delayed = m; return true }
	lost, proposer := q.propose(2, q.fence(3)), q.members[2]
	q.drop = nil
	q.propose(1, q.fence(1)) // with the same sequence number
	if outcome, decided := proposer.outcomes[lost]; decided {
		t.Fatalf("outcome %+v while the proposal is on its way", outcome)
	}
	q.drop = cutOff(0)
	q.elect(1)
	q.reconnect(1)
	if err := proposer.outcomes[lost].Err; !errors.Is(err, ErrNoLeader) {
		t.Fatalf("outcome %v", err)
	}
	q.members[0].Step(delayed)
	if q.run(); !q.members[1].Image().Alive(3) {
		t.Error("the delayed proposal was applied")
	}
}

func TestProposalOfANewTermIsNotReportedAsLost(t *testing.T) {
	q := newSteppedQuorum(t)
	q.drop = func(m *raftpb.Message) bool { return cutOff(0)(m) || m.GetType() == raftpb.MessageType_MsgApp }
	q.elect(1)
	leader, sequence := q.members[1], q.propose(1, q.fence(3))
	if leader.Current() {
		t.Error("the leader counts as current before it has committed an entry")
	}
	q.reconnect(1)
	if outcome, decided := leader.outcomes[sequence]; !decided || outcome.Err != nil || !leader.Current() {
		t.Errorf("outcome %+v, decided %t, current %t", outcome, decided, leader.Current())
	}
}

func TestProposalCoveredByASnapshotHasAnUnknownOutcome(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		q := newSteppedQuorum(t)
		q.drop = func(m *raftpb.Message) bool { return NodeID(m.GetTo()) == 2 }
		leader, proposer, sequence := q.members[0], q.members[2], q.propose(2, q.fence(3))
		_, conf := leader.Applied()
		snapshot, err := leader.store.CreateSnapshot(leader.Image().Index, conf, meta.AppendImage(nil, leader.Image()))
		q.check(err)
		if damaged {
			snapshot.Data = snapshot.Data[1:]
		}
		status := leader.Raft.BasicStatus()
		proposer.Step(&raftpb.Message{Type: raftpb.MessageType_MsgSnap.Enum(), From: &status.ID, Term: new(status.GetTerm()), Snapshot: snapshot})
		_, outcomes, err := proposer.Advance()
		if (err != nil) != damaged || !damaged && (proposer.Image().Alive(3) || !slices.Equal(outcomes, []Outcome{{Sequence: sequence, Err: ErrUnknownOutcome}})) {
			t.Errorf("damaged %t: outcomes %+v, error %v", damaged, outcomes, err)
		}
	}
}

func TestUnreadableProposalsAreNotCommitted(t *testing.T) {
	q := newSteppedQuorum(t)
	leader := q.members[0]
	before := leader.Image().Index
	changed := func(change func(*raftpb.Entry)) *raftpb.Entry {
		entry, err := Encode(q.fence(3)).entry(1, 1, leader.Raft.BasicStatus().GetTerm())
		q.check(err)
		change(entry)
		return entry
	}
	truncated := changed(func(e *raftpb.Entry) { e.Data = e.Data[:EnvelopeBytes-1] })
	for name, entries := range map[string][]*raftpb.Entry{
		"truncated":      {truncated},
		"second entry":   {changed(func(*raftpb.Entry) {}), truncated},
		"newer envelope": {changed(func(e *raftpb.Entry) { e.Data[0]++ })},
		"corrupt":        {changed(func(e *raftpb.Entry) { e.Data[len(e.Data)-1]++ })},
		"wrong type":     {changed(func(e *raftpb.Entry) { e.Type = raftpb.EntryType_EntryConfChange.Enum() })},
	} {
		leader.Step(&raftpb.Message{Type: raftpb.MessageType_MsgProp.Enum(), From: new(RaftID(leader.Image(), 1)), Entries: entries})
		if q.run(); leader.Image().Index != before {
			t.Fatalf("%s: committed", name)
		}
	}
}

func TestNodeStopsRatherThanSkipAnEntryOrAWrite(t *testing.T) {
	q := newSteppedQuorum(t)
	leader, follower := q.members[0], q.members[1]
	status := leader.Raft.BasicStatus()
	term, last := status.GetTerm(), leader.Image().Index
	follower.Step(&raftpb.Message{
		Type: raftpb.MessageType_MsgApp.Enum(), From: &status.ID, Term: &term, LogTerm: &term, Index: &last, Commit: new(last + 1),
		Entries: []*raftpb.Entry{{Term: &term, Index: new(last + 1), Data: []byte{envelopeVersion + 1}}},
	})
	if _, _, err := follower.Advance(); !errors.Is(err, meta.ErrNewerFormat) {
		t.Errorf("an entry of a newer release: %v", err)
	}
	leader.store.failure = io.ErrShortWrite
	_, err := leader.Propose(Encode(q.fence(3)))
	q.check(err)
	if messages, _, err := leader.Advance(); !errors.Is(err, io.ErrShortWrite) || len(messages) > 0 {
		t.Errorf("after a failed write: %d messages, %v", len(messages), err)
	}
}

func TestVotersFollowTheImage(t *testing.T) {
	q := newSteppedQuorum(t)
	leader := q.members[0]
	expect := func(voters ...int32) {
		t.Helper()
		_, conf := leader.Applied()
		var want []uint64
		for _, id := range voters {
			want = append(want, RaftID(leader.Image(), id))
		}
		if !slices.Equal(conf.GetVoters(), want) || len(conf.GetLearners()) != 4-len(want) {
			t.Fatalf("configuration %v, want the voters %v", conf, want)
		}
	}
	expect(0, 1, 2)
	q.propose(0, q.fence(2))
	q.propose(0, meta.JoinCluster{ID: 2, DirectoryID: [16]byte{1}, PeerAddress: "a"})
	expect(0, 1) // a node that lost its disk has forgotten its votes
	replaced, _ := leader.Image().Member(2)
	if RaftID(leader.Image(), 2) == q.members[2].Raft.BasicStatus().ID {
		t.Fatal("the replacement has the identity of the old node")
	}
	q.propose(0, meta.ChangeMember{ID: 2, Incarnation: replaced.Incarnation, Op: meta.MemberPromote})
	expect(0, 1, 2)
}

func TestLeaderResignsOnlyToALiveVoter(t *testing.T) {
	q := newSteppedQuorum(t)
	q.propose(0, q.fence(1))
	if q.members[1].Resign() || !q.members[0].Resign() {
		t.Fatal("only the leader can resign")
	}
	if q.run(); q.members[0].Image().ControllerID != 2 {
		t.Fatalf("node %d leads", q.members[0].Image().ControllerID)
	}
	if q.propose(2, q.fence(0)); q.members[2].Resign() {
		t.Error("resigned although no other voter is alive")
	}
}

func TestSplitVoteDoesNotCostAnElectionTimeout(t *testing.T) {
	q := newSteppedQuorum(t)
	var held []*raftpb.Message
	q.drop = func(m *raftpb.Message) bool {
		if !cutOff(0)(m) && m.GetType() == raftpb.MessageType_MsgVote {
			held = append(held, m)
			return true
		}
		return cutOff(0)(m)
	}
	q.check(errors.Join(q.members[1].Raft.Campaign(), q.members[2].Raft.Campaign()))
	if q.run(); len(held) != 2 {
		t.Fatalf("%d candidates", len(held))
	}
	q.drop = cutOff(0)
	for _, m := range held {
		q.members[NodeID(m.GetTo())].Step(m)
	}
	for range electionTicks / 2 {
		q.members[1].Tick()
		q.members[2].Tick()
		q.run()
	}
	if leader := q.members[2].Image().ControllerID; leader != 1 {
		t.Errorf("the leader is %d", leader)
	}
}
