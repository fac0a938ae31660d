package raftnode

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// messageBytesMax bounds the entries of one message, unless it has only one.
const messageBytesMax = 1 << 20

// mergeAppends joins successive appends to the same node. Raft sends one to every member for each proposal and each
// advance of the commit index, and a restarted broker causes a proposal from almost every other one.
func mergeAppends(messages []*raftpb.Message) []*raftpb.Message {
	if len(messages) < 2 {
		return messages
	}
	type last struct {
		message *raftpb.Message
		bytes   int
	}
	merged, lastTo := make([]*raftpb.Message, 0, len(messages)), make(map[uint64]last)
	for _, m := range messages {
		bytes := 0
		for _, entry := range m.Entries {
			bytes += len(entry.GetData())
		}
		if before := lastTo[m.GetTo()]; continues(before.message, m) && before.bytes+bytes <= messageBytesMax {
			before.message.Entries = append(slices.Clip(before.message.Entries), m.Entries...) // raft's log shares the array
			before.message.Commit = m.Commit
			lastTo[m.GetTo()] = last{before.message, before.bytes + bytes}
			continue
		}
		merged, lastTo[m.GetTo()] = append(merged, m), last{m, bytes}
	}
	return merged
}

// continues reports whether both are appends of one term, and next begins where first ends. first may be nil.
func continues(first, next *raftpb.Message) bool {
	return first != nil && first.GetType() == raftpb.MessageType_MsgApp && next.GetType() == raftpb.MessageType_MsgApp &&
		first.GetTerm() == next.GetTerm() && first.GetIndex()+uint64(len(first.Entries)) == next.GetIndex()
}
