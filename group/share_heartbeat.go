package group

import (
	"fmt"
	"slices"
	"strings"

	"ringlog/group/assign"
	"ringlog/meta"
)

// ShareHeartbeat is how a member joins a share group, stays in it and leaves it.
type ShareHeartbeat struct {
	GroupID string
	// MemberID is drawn by the client.
	MemberID string
	// Epoch is that of the last answer, JoinEpoch or LeaveEpoch.
	Epoch int32
	// RackID and Names, the subscribed topics, are nil if they have not changed.
	RackID *string
	Names  []string

	ClientID, ClientHost string
	// RinglogWorker says that the member is a native, HTTP or command-line worker.
	RinglogWorker bool
	// StartAtEnd asks for meta.QueueDefaultsRinglogLatest, if such a worker is the first. The sender checks the feature.
	StartAtEnd bool
	// AllPartitions says that the member fetches from one broker at a time, and so can have all partitions of its topics.
	AllPartitions bool
}

// ShareHeartbeatAnswer answers a ShareHeartbeat.
type ShareHeartbeatAnswer struct {
	Err                     error
	MemberID                string
	Epoch                   int32
	HeartbeatIntervalMillis int32
	// Assignment replaces the member's if HasAssignment is set.
	Assignment    assign.Partitions
	HasAssignment bool
}

func (r *ShareHeartbeat) step(m *Machine, c call) {
	answer, err := m.shareHeartbeat(c, r)
	if err != nil {
		m.noteLostShare(r)
		answer = &ShareHeartbeatAnswer{Err: err, MemberID: r.MemberID}
	}
	c.answer(answer)
}

// subscription returns the topics that the sender has after the heartbeat.
func (r *ShareHeartbeat) subscription(m *Machine) []string {
	if r.Names == nil {
		if g, err := m.shareGroupOf(r.GroupID); err == nil && g.members[r.MemberID] != nil {
			return g.members[r.MemberID].names
		}
	}
	return r.Names
}

func (r *ShareHeartbeat) check(m *Machine) error {
	if err := (sender{group: r.GroupID, member: r.MemberID, epoch: r.Epoch, rack: r.RackID}).checkStrictly(LeaveEpoch); err != nil {
		return err
	}
	deadLetters := strings.TrimSpace(m.image.GroupConfigs(r.GroupID)[meta.ShareDeadLetterTopic.Name])
	switch {
	case r.Epoch == JoinEpoch && len(r.Names) == 0:
		return invalidRequest("a member must subscribe to a topic when it joins")
	case r.applyTo(&shareMember{}).bytes() > subscriptionBytesMax:
		return fmt.Errorf("%w: the subscription is larger than %d bytes", ErrInvalidRequest, subscriptionBytesMax)
	case r.Epoch != LeaveEpoch && deadLetters != "" && slices.Contains(r.subscription(m), deadLetters):
		return fmt.Errorf("%w: group %q cannot subscribe to its own dead-letter topic %s; use another group", ErrInvalidRequest, r.GroupID, deadLetters)
	}
	return nil
}

// applyTo returns a new member that is before with the changes of the request.
func (r *ShareHeartbeat) applyTo(before *shareMember) *shareMember {
	after := &shareMember{id: r.MemberID, rack: before.rack, names: before.names, clientID: r.ClientID, clientHost: r.ClientHost, joinedEpoch: before.joinedEpoch}
	if r.RackID != nil {
		after.rack = *r.RackID
	}
	if r.Names != nil {
		after.names = sortedNames(r.Names)
	}
	return after
}

// shareHeartbeat changes nothing if it returns an error.
func (m *Machine) shareHeartbeat(c call, r *ShareHeartbeat) (*ShareHeartbeatAnswer, error) {
	member, err := m.admitShareHeartbeat(c, r)
	if err != nil {
		return nil, err
	}
	created := m.group(r.GroupID) == nil
	g := m.makeShareGroup(r.GroupID)
	if created {
		g.defaults = m.newQueueDefaults()
	}
	if created && m.absentShares.of(r.GroupID) == shareLost {
		g.loseNames(c, "a worker was a member before, but the group's records are missing")
	}
	g.decideDefaults(c, r)
	if r.Epoch == LeaveEpoch {
		g.remove(c, member)
		return &ShareHeartbeatAnswer{MemberID: r.MemberID, Epoch: LeaveEpoch}, nil
	}
	after := r.applyTo(member)
	subscriptionChanged := !slices.Equal(after.names, member.names)
	mustTell := subscriptionChanged || member.epoch == 0 || r.Names != nil
	if subscriptionChanged || after.rack != member.rack || after.clientID != member.clientID || after.clientHost != member.clientHost {
		member = after
		g.put(member)
		c.store(shareMemberKey(r.GroupID, member.id), member.encode())
	}
	g.refresh(c, subscriptionChanged)
	member.epoch, member.previous, member.allPartitions = g.epoch, r.Epoch, r.AllPartitions
	m.timers.arm(&member.session, c.nowMillis+g.sessionTimeoutMillis())
	answer := &ShareHeartbeatAnswer{MemberID: member.id, Epoch: g.epoch, HeartbeatIntervalMillis: int32(g.heartbeatIntervalMillis())}
	if answer.HasAssignment = mustTell || r.Epoch != g.epoch; answer.HasAssignment {
		answer.Assignment = unnamed(g.assignment(member))
	}
	return answer, nil
}

// admitShareHeartbeat returns the sender of an acceptable heartbeat, and changes nothing. One that joins is not in the
// group yet and has no topics.
func (m *Machine) admitShareHeartbeat(c call, r *ShareHeartbeat) (*shareMember, error) {
	if err := r.check(m); err != nil {
		return nil, err
	}
	g, err := m.shareGroupOf(r.GroupID)
	if r.Epoch == JoinEpoch && m.group(r.GroupID) == nil {
		g, err = new(shareGroup), nil
	}
	if err != nil {
		return nil, err
	}
	member := g.members[r.MemberID]
	switch {
	case member == nil && r.Epoch != JoinEpoch:
		return nil, fmt.Errorf("%w: %s", ErrUnknownMember, r.MemberID)
	case member == nil && c.full:
		return nil, c.refuseFull(r.GroupID, ErrMembersFull)
	case member == nil && len(g.members) >= max(m.config.Share.MembersMax, 1):
		return nil, fmt.Errorf("%w: group.share.max.size is %d", ErrGroupFull, m.config.Share.MembersMax)
	case member == nil:
		member = &shareMember{joinedEpoch: g.epoch + 1}
	case r.Epoch > JoinEpoch && !g.acceptsEpoch(member, r.Epoch):
		return nil, fmt.Errorf("%w: it sent epoch %d", ErrFencedMemberEpoch, r.Epoch)
	}
	return member, nil
}

func (g *shareGroup) acceptsEpoch(member *shareMember, epoch int32) bool {
	if member.epoch == 0 {
		return member.joinedEpoch <= epoch && epoch <= g.epoch
	}
	return max(member.previous, member.joinedEpoch) <= epoch && epoch <= member.epoch // answers may have been lost
}

// DescribeShareGroup asks for the members of a share group. Its answer is a *ConsumerGroupDescription.
type DescribeShareGroup struct{ GroupID string }

func (r *DescribeShareGroup) step(m *Machine, c call) {
	g, err := m.shareGroupOf(r.GroupID)
	if err != nil {
		c.answer(&ConsumerGroupDescription{GroupID: r.GroupID, Err: err})
		return
	}
	described := &ConsumerGroupDescription{GroupID: r.GroupID, State: g.state(), Epoch: g.epoch, AssignmentEpoch: g.epoch, Assignor: "simple"}
	for _, member := range g.ordered() {
		described.Members = append(described.Members, ConsumerMemberDescription{
			MemberID: member.id, RackID: member.rack, Epoch: max(member.epoch, member.joinedEpoch),
			ClientID: member.clientID, ClientHost: member.clientHost, Names: member.names, Assigned: g.assignment(member),
		})
	}
	c.answer(described)
}
