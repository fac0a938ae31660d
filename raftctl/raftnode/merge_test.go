package raftnode

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"ringlog/meta"
)

func TestProposalsOfOneRoundShareTheirMessages(t *testing.T) {
	q, sent := newSteppedQuorum(t), 0
	q.drop = func(*raftpb.Message) bool { sent++; return false }
	for range 20 {
		_, err := q.members[0].Propose(Encode(meta.DeleteTopics{}))
		q.check(err)
	}
	q.run()
	// Each of the three others gets the entries and the commit index, and responds to both.
	if learner := q.members[3].Image(); sent > 12 || len(q.members[0].outcomes) != 20 || learner.Index != q.members[0].Image().Index {
		t.Errorf("%d messages, %d outcomes, the learner is at %d", sent, len(q.members[0].outcomes), learner.Index)
	}
}

func TestWhichAppendsAreMerged(t *testing.T) {
	appendOf := func(to, term, after uint64, bytes int) *raftpb.Message {
		return &raftpb.Message{Type: raftpb.MessageType_MsgApp.Enum(), To: &to, Term: &term, Index: &after, Entries: []*raftpb.Entry{{Data: make([]byte, bytes)}}}
	}
	heartbeat := &raftpb.Message{Type: raftpb.MessageType_MsgHeartbeat.Enum(), To: new(uint64(1)), Term: new(uint64(1))}
	for name, c := range map[string]struct {
		next []*raftpb.Message
		want int
	}{
		"successive":        {[]*raftpb.Message{appendOf(2, 1, 6, 1), appendOf(1, 1, 6, 1), appendOf(1, 1, 7, 1)}, 2},
		"repeated":          {[]*raftpb.Message{appendOf(1, 1, 5, 1)}, 2},
		"another term":      {[]*raftpb.Message{appendOf(1, 2, 6, 1)}, 2},
		"too large":         {[]*raftpb.Message{appendOf(1, 1, 6, messageBytesMax/2), appendOf(1, 1, 7, messageBytesMax/2)}, 2},
		"after a heartbeat": {[]*raftpb.Message{heartbeat, appendOf(1, 1, 6, 1)}, 3},
	} {
		if got := mergeAppends(append([]*raftpb.Message{appendOf(1, 1, 5, 1)}, c.next...)); len(got) != c.want {
			t.Errorf("%s: %d messages, want %d", name, len(got), c.want)
		}
	}
}
