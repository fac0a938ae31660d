package main

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// membership is what a coordinator says of a group's members.
type membership struct {
	state, protocol string
	epoch           *int32
	members         []memberReport
	// owners has the topics that members subscribe to or are assigned, and the member of each assigned partition.
	owners map[string]map[int32]memberReport
	err    error
}

func (m *membership) add(member memberReport, instance *string, subscribed []string, assigned kadm.TopicsSet) {
	member.Instance = *cmp.Or(instance, new(""))
	for _, topic := range slices.AppendSeq(slices.Clip(subscribed), maps.Keys(assigned)) { // the latter include regular expressions
		if m.owners[topic] == nil {
			m.owners[topic] = map[int32]memberReport{}
		}
		for partition := range assigned[topic] {
			m.owners[topic][partition] = member
		}
	}
	for _, partitions := range assigned {
		member.Partitions += len(partitions)
	}
	member.Idle = m.state == "Stable" && member.Partitions == 0
	m.members = append(m.members, member)
}

// describeMembers describes each consumer group by the API that its type has.
func describeMembers(ctx context.Context, admin *kadm.Client, listed []kadm.ListedGroup) map[string]*membership {
	var classic, consumer []string
	all := map[string]*membership{}
	for _, g := range listed {
		if all[g.Group] = (&membership{members: []memberReport{}, owners: map[string]map[int32]memberReport{}}); g.GroupType == "consumer" {
			consumer = append(consumer, g.Group)
		} else {
			classic = append(classic, g.Group)
		}
	}
	if len(classic) > 0 {
		described, err := admin.DescribeGroups(ctx, classic...)
		for _, id := range classic {
			g, m := described[id], all[id]
			m.state, m.protocol, m.err = g.State, g.Protocol, cmp.Or(g.Err, err)
			for _, member := range g.Members {
				var subscribed []string
				if joined, ok := member.Join.AsConsumer(); ok {
					subscribed = joined.Topics
				}
				assigned := (&kadm.DescribedGroup{Members: []kadm.DescribedGroupMember{member}}).AssignedPartitions()
				m.add(memberReport{Member: member.MemberID, Client: member.ClientID, Host: member.ClientHost}, member.InstanceID, subscribed, assigned)
			}
		}
	}
	if len(consumer) > 0 {
		described, err := admin.DescribeConsumerGroups(ctx, consumer...)
		for _, id := range consumer {
			g, m := described[id], all[id]
			m.state, m.protocol, m.epoch, m.err = g.State, g.AssignorName, &g.Epoch, cmp.Or(g.Err, err)
			for _, member := range g.Members {
				m.add(memberReport{Member: member.MemberID, Client: member.ClientID, Host: member.ClientHost}, member.InstanceID, member.SubscribedTopics, member.Assignment)
			}
		}
	}
	return all
}
