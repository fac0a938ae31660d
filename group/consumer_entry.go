package group

import (
	"fmt"
	"slices"
)

// enter returns the member that a heartbeat is of, and makes it where it joins. When it returns an error,
// nothing has changed.
func (g *consumerGroup) enter(c call, r *ConsumerHeartbeat) (*consumerMember, error) {
	if err := g.checkRoom(r.MemberID, instanceOf(r.InstanceID)); err != nil {
		return nil, err
	}
	member, takeover, err := g.find(r.sender())
	switch {
	case err != nil:
		return nil, err
	case member == nil:
		return g.add(r.MemberID), nil
	case takeover:
		return g.replace(c, member, r.MemberID), nil
	}
	return member, member.checkEpoch(r.Epoch, r.owned())
}

// checkRoom says whether there is room for a member. Those that are in have it already, as has who comes in a static
// member's place (Kafka refuses that one, and with it a rolling restart of a full group).
func (g *consumerGroup) checkRoom(id, instance string) error {
	if limit := g.machine.config.Consumer.MembersMax; len(g.order) >= limit && !g.has(id, instance) {
		return fmt.Errorf("%w: group.consumer.max.size is %d", ErrGroupFull, limit)
	}
	return nil
}

// replace puts a member in the place of a static one that is away, with its subscription, its target and its
// partitions: nothing has to be divided anew.
func (g *consumerGroup) replace(c call, member *consumerMember, id string) *consumerMember {
	for _, kind := range [...]int16{keyConsumerPosition, keyConsumerTargetMember, keyConsumerMember} {
		c.effects.Append(consumerTombstone(c, kind, g.group.id, member.id))
	}
	g.rename(member, id)
	g.append(c, consumerMemberRecord(g.group.id, member))
	g.append(c, consumerTargetRecord(g.group.id, member))
	to := member.position
	to.epoch, to.previous = 0, 0
	g.moveStored(c, member, to)
	return member
}

// rename gives a member another id.
func (g *consumerGroup) rename(member *consumerMember, id string) {
	g.forget(member)
	member.id = id
	g.remember(member)
}

// leaveForAWhile has a static member keep its place and its partitions, until its instance is back or
// its session is over. What it was to give up is free.
func (g *consumerGroup) leaveForAWhile(c call, member *consumerMember) {
	to := position{epoch: staticLeaveEpoch, previous: member.position.epoch, state: member.position.state, assigned: member.position.assigned}
	if to.state == memberUnrevoked {
		to.state = memberStable // it has nothing to give up any more
	}
	g.moveStored(c, member, to)
}

// lose takes a member out of the group that did not say it goes.
func (g *consumerGroup) lose(c call, member *consumerMember, why Cause) {
	g.group.noteLoss(c, why, LostMember{c.nowMillis, member.id, member.clientID, int64(member.rebalanceTimeoutMillis)})
	g.trigger = member.triggers(why)
	g.removeMembers(c, []*consumerMember{member})
}

// triggers is the rebalance that a member brings about.
func (m *consumerMember) triggers(why Cause) Rebalance {
	return Rebalance{Cause: why, MemberID: m.id, InstanceID: m.instance, ClientID: m.clientID}
}

// removeMembers takes members out of the group: they left, or were not heard of. Their partitions are free at once.
func (g *consumerGroup) removeMembers(c call, members []*consumerMember) {
	if g.maybeDowngrade(c, members) {
		return
	}
	for _, member := range members {
		g.appendMemberTombstones(c, member)
		g.drop(member)
	}
	g.raiseEpoch(c, g.subscriptions.resolve(g.machine.image, false, func(*topicRegex) {}))
}

// loaded implements membership: sessions start anew, and so does the time of those that have to give something up.
func (g *consumerGroup) loaded(m *Machine, c call) {
	g.subscriptions.forgetUnused()
	for _, member := range slices.Clone(g.order) {
		if !member.stored {
			// The log keeps its position or its target, which were written beside its subscription, and not that: a
			// tombstone came through without the others. There is nobody of that id.
			g.appendMemberTombstones(c, member)
			g.drop(member)
			continue
		}
		m.timers.arm(&member.session, c.nowMillis+g.sessionTimeoutMillis(member))
		if member.classic == nil && member.position.state == memberUnrevoked {
			m.timers.arm(&member.patience, c.nowMillis+int64(member.rebalanceTimeoutMillis))
		}
	}
}
