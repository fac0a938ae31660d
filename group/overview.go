package group

import "github.com/twmb/franz-go/pkg/kmsg"

// DescribeAny requests an *Overview of a group of any type.
type DescribeAny struct{ GroupID string }

// Overview is what consumer, classic and streams groups have in common. Of a share group it has only the ListedGroup.
type Overview struct {
	// ListedGroup is zero if there is no such group.
	ListedGroup
	Members []MemberOverview
	// Subscribed are the topics that the members read. They need not exist.
	Subscribed []string
}

// MemberOverview is one member. The topics in Assigned may lack their IDs, and need not exist.
type MemberOverview struct {
	MemberID, InstanceID, ClientID, ClientHost string
	Assigned                                   []NamedPartitions
}

func (r *DescribeAny) step(m *Machine, c call) {
	g := m.group(r.GroupID)
	if g == nil {
		c.answer(&Overview{})
		return
	}
	o := &Overview{ListedGroup: g.listed()}
	switch {
	case g.classic != nil:
		for _, member := range g.classic.members {
			o.Members = append(o.Members, MemberOverview{member.id, member.instanceID, member.clientID, member.clientHost, g.classic.assignedTo(member)})
		}
	case g.streams != nil:
		g.streams.resolve()
		for _, member := range g.streams.order {
			o.Members = append(o.Members, MemberOverview{member.id, member.InstanceID, member.ClientID, member.ClientHost, g.streams.inputsOf(member.assigned.Active)})
		}
	case g.consumer != nil:
		for _, member := range g.consumer.order {
			o.Members = append(o.Members, MemberOverview{member.id, member.instance, member.clientID, member.clientHost, g.consumer.named(member.position.assigned)})
		}
	}
	o.Subscribed = g.subscribedTopics()
	c.answer(o)
}

// assignedTo returns nil for a member that is not a consumer, or whose assignment cannot be decoded.
func (g *classicGroup) assignedTo(member *classicMember) (assigned []NamedPartitions) {
	var assignment kmsg.ConsumerMemberAssignment
	if g.protocolType != protocolTypeConsumer || assignment.ReadFrom(member.assignment) != nil {
		return nil
	}
	for _, of := range assignment.Topics {
		assigned = append(assigned, NamedPartitions{Topic: of.Topic, Partitions: of.Partitions})
	}
	return assigned
}
