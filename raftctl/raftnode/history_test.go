package raftnode

import (
	"errors"
	"io"
	"log"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"ringlog/meta"
)

type historyStorage struct{ *raft.MemoryStorage }

func (s historyStorage) Save(ready *raft.Ready) error { return s.Append(ready.Entries) }

// nodeWithLog returns node 1 of two. Its log is compacted up to entry 10 of term 2, and then has one entry for each
// of terms, all with the same content. Entries up to committed are applied.
func nodeWithLog(t *testing.T, content string, committed uint64, terms ...uint64) *Node {
	s := historyStorage{raft.NewMemoryStorage()}
	at := &raftpb.SnapshotMetadata{Index: new(uint64(10)), Term: new(uint64(2)), ConfState: &raftpb.ConfState{Voters: []uint64{2, 3}}}
	err := s.ApplySnapshot(&raftpb.Snapshot{Metadata: at})
	for i, term := range terms {
		err = errors.Join(err, s.Append([]*raftpb.Entry{{Index: new(11 + uint64(i)), Term: &term, Data: []byte(content)}}))
	}
	err = errors.Join(err, s.SetHardState(&raftpb.HardState{Term: &terms[len(terms)-1], Commit: &committed}))
	n, openErr := New(1, s, meta.NewImage().WithIndex(committed), 1, &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)})
	if err = errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestConflictsFindsAnotherHistory(t *testing.T) {
	quorum := nodeWithLog(t, "x", 15, 2, 2, 4, 4, 4)
	for name, c := range map[string]struct {
		node *Node
		want bool
	}{
		"a prefix":                             {nodeWithLog(t, "x", 12, 2, 2, 4), false},
		"an uncommitted tail of an older term": {nodeWithLog(t, "x", 12, 2, 2, 3, 3, 3, 3), false},
		"a later term":                         {nodeWithLog(t, "x", 12, 2, 2, 5), true},
		"more entries of the current term":     {nodeWithLog(t, "x", 12, 2, 2, 4, 4, 4, 4), true},
		"more committed entries":               {nodeWithLog(t, "x", 16, 2, 2, 2, 2, 2, 2), true},
		"a committed entry of another term":    {nodeWithLog(t, "x", 13, 2, 2, 2), true},
		"other committed content in one term":  {nodeWithLog(t, "y", 12, 2, 2, 3), true},
		"other last content in one term":       {nodeWithLog(t, "y", 10, 2, 2, 4), true},
	} {
		if got := quorum.Conflicts(c.node.History()); got != c.want {
			t.Errorf("%s: conflict %t", name, got)
		}
	}
}

func TestStepDetectsARestoredLog(t *testing.T) {
	message := func(kind raftpb.MessageType, term, commit, index, logTerm uint64, entryTerms ...uint64) *raftpb.Message {
		m := &raftpb.Message{Type: &kind, From: new(uint64(3)), To: new(uint64(2)), Term: &term, Commit: &commit, Index: &index, LogTerm: &logTerm}
		for i, term := range entryTerms {
			m.Entries = append(m.Entries, &raftpb.Entry{Index: new(index + 1 + uint64(i)), Term: &term, Data: []byte("x")})
		}
		if kind == raftpb.MessageType_MsgSnap {
			m.Snapshot = &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &logTerm}}
		}
		return m
	}
	const heartbeat, appendEntries = raftpb.MessageType_MsgHeartbeat, raftpb.MessageType_MsgApp
	for name, c := range map[string]struct {
		message  *raftpb.Message
		diverged bool
	}{
		"a heartbeat within the log":          {message(heartbeat, 3, 13, 0, 0), false},
		"a heartbeat beyond the log":          {message(heartbeat, 3, 14, 0, 0), true},
		"the same from a deposed leader":      {message(heartbeat, 2, 14, 0, 0), false},
		"overwriting an uncommitted entry":    {message(appendEntries, 4, 0, 11, 3, 3, 4), false},
		"overwriting a committed entry":       {message(appendEntries, 4, 0, 11, 3, 4), true},
		"another term before the entries":     {message(appendEntries, 4, 0, 12, 4, 4), true},
		"a compacted entry of an older term":  {message(appendEntries, 4, 0, 5, 1), false},
		"a compacted entry of a newer term":   {message(appendEntries, 4, 0, 5, 4), true},
		"a snapshot within the committed log": {message(raftpb.MessageType_MsgSnap, 4, 0, 12, 4), true},
	} {
		n := nodeWithLog(t, "x", 12, 3, 3, 3)
		if n.Step(c.message); errors.Is(n.Err(), ErrDiverged) != c.diverged {
			t.Errorf("%s: %v", name, n.Err())
		}
	}
}

// A restored quorum elects a leader in term 3 again. The follower has more entries of that term, all committed.
func TestFollowerWithALongerLogOfTheSameTermDiverges(t *testing.T) {
	leader, follower := nodeWithLog(t, "x", 11, 2), nodeWithLog(t, "x", 20, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3)
	receive := func(kind raftpb.MessageType, index uint64) {
		leader.Step(&raftpb.Message{Type: &kind, From: new(uint64(3)), To: new(uint64(2)), Term: new(uint64(3)), Index: &index})
	}
	advance := func() (sent []*raftpb.Message) {
		for leader.Raft.HasReady() {
			messages, _, err := leader.Advance()
			if sent = append(sent, messages...); err != nil {
				t.Fatal(err)
			}
		}
		return sent
	}
	if err := leader.Raft.Campaign(); err != nil {
		t.Fatal(err)
	}
	for _, vote := range []raftpb.MessageType{raftpb.MessageType_MsgPreVoteResp, raftpb.MessageType_MsgVoteResp} {
		advance()
		receive(vote, 0)
	}
	if _, err := leader.Propose(Encode(meta.DeleteTopics{})); err != nil {
		t.Fatal(err)
	}
	advance()
	receive(raftpb.MessageType_MsgAppResp, 20)
	if status := leader.Raft.Status(); status.Progress[3].Match != 0 {
		t.Errorf("the leader counts %d entries as copied", status.Progress[3].Match)
	}
	receive(raftpb.MessageType_MsgHeartbeatResp, 0)
	for _, m := range advance() {
		if len(m.Entries) > 1 {
			m.Entries = m.Entries[1:] // in both histories, the first entry of a term is empty
			follower.Step(m)
		}
	}
	if err := follower.Err(); !errors.Is(err, ErrDiverged) || errors.Is(err, ErrBehind) {
		t.Errorf("the follower reports %v", err)
	}
}
