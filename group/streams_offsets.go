package group

// The methods of membership that guard a streams group's committed offsets.

import (
	"fmt"

	"ringlog/group/streams"
)

// checkCommit accepts an older epoch for tasks that the member has held since then. Heartbeats run concurrently with
// commits, and every rebalance would otherwise abort transactions on tasks that did not move.
//
// A transaction needs its tasks at the current epoch too: a client can start a task after reporting that it lacks it,
// and the task may have moved on by then.
func (g *streamsGroup) checkCommit(_ *Machine, _ call, commit *OffsetCommit) error {
	switch member := g.members[commit.MemberID]; {
	case commit.Generation < 0 && g.isEmpty():
		return nil
	case member == nil:
		return fmt.Errorf("%w: %q", ErrUnknownMember, commit.MemberID)
	case !commit.MemberEpochs:
		return fmt.Errorf("%w: a member of a streams group needs OffsetCommit version 9 or later", ErrUnsupportedVersion)
	case commit.Generation > member.epoch, (commit.Generation < member.epoch || commit.Transaction != nil) && !g.heldThroughout(member, commit):
		return errStaleEpoch(commit.Generation, member.epoch)
	}
	return nil
}

func (g *streamsGroup) heldThroughout(member *streamsMember, commit *OffsetCommit) bool {
	for _, topic := range commit.Topics {
		for _, p := range topic.Partitions {
			id, read := g.readers[topic.Topic]
			since, held := member.since[streams.Task{Subtopology: id, Partition: p.Partition}]
			if p.Err == nil && (!read || !held || since > commit.Generation) {
				return false
			}
		}
	}
	return true
}

func (g *streamsGroup) checkFetch(fetch *OffsetFetchGroup) error {
	switch member := g.members[instanceOf(fetch.MemberID)]; {
	case fetch.MemberID == nil && fetch.MemberEpoch < 0:
	case member == nil:
		return ErrUnknownMember
	case fetch.MemberEpoch != member.epoch:
		return errStaleEpoch(fetch.MemberEpoch, member.epoch)
	}
	return nil
}

func (g *streamsGroup) checkOffsetDelete() error { return nil }

func (g *streamsGroup) subscribes(topic string) bool {
	_, read := g.readers[topic]
	return read && !g.isEmpty()
}

func (g *streamsGroup) paceOf(memberID string) (*pace, string) {
	if member := g.members[memberID]; member != nil {
		return &member.pace, member.ClientID
	}
	return nil, ""
}

func (g *streamsGroup) emptySinceMillis() int64 {
	if g.isEmpty() {
		return g.epochMillis
	}
	return 0
}
