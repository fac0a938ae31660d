// Package groupadmin describes the members of classic, consumer and streams groups through the Kafka protocol.
//
// This package is implementation, and can change in any release.
package groupadmin

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/bulk"
)

// Member is one member of a group.
type Member struct {
	Member     string `json:"member"`
	Instance   string `json:"instance,omitempty"`
	Client     string `json:"client"`
	Host       string `json:"host"`
	Partitions int    `json:"partitions"`
	// Idle: it has nothing to read, because there are more members than partitions.
	Idle bool `json:"idle,omitempty"`
	// Streams is set for a member of a streams group.
	Streams *Thread `json:"streams,omitempty"`
}

// Membership is what a coordinator says of a group's members.
type Membership struct {
	State, Protocol string
	Epoch           *int32
	Members         []Member
	// Owners has the topics that members subscribe to or are assigned, and the member of each assigned partition.
	Owners map[string]map[int32]Member
	// StatefulTopics has the inputs and changelogs of a streams group that has changelogs, even if it is empty.
	StatefulTopics []string
	// NotReady says why a streams group gets no tasks.
	NotReady string
	Err      error

	// opaque says that the assignments are not partitions, as with the workers of Kafka Connect.
	opaque bool
}

func (m *Membership) add(member Member, instance *string, subscribed []string, assigned kadm.TopicsSet) {
	member.Instance = *cmp.Or(instance, new(""))
	for _, topic := range slices.AppendSeq(slices.Clip(subscribed), maps.Keys(assigned)) { // the latter include regular expressions
		if m.Owners[topic] == nil {
			m.Owners[topic] = map[int32]Member{}
		}
		for partition := range assigned[topic] {
			m.Owners[topic][partition] = member
		}
	}
	for _, partitions := range assigned {
		member.Partitions += len(partitions)
	}
	member.Idle = !m.opaque && m.State == "Stable" && member.Partitions == 0 && (member.Streams == nil || len(member.Streams.Active)+len(member.Streams.Standby) == 0)
	m.Members = append(m.Members, member)
}

// DescribeNamed is Describe for those of the groups that exist.
func DescribeNamed(ctx context.Context, client *kgo.Client, ids []string) (map[string]*Membership, error) {
	listed, err := kadm.NewClient(client).ListGroups(ctx)
	var named []kadm.ListedGroup
	for _, id := range ids {
		if g, exists := listed[id]; exists {
			named = append(named, g)
		}
	}
	return Describe(ctx, client, named), err
}

// Describe describes each consumer group by the API that its type has.
func Describe(ctx context.Context, client *kgo.Client, listed []kadm.ListedGroup) map[string]*Membership {
	var classic, consumer []string
	admin, streams := kadm.NewClient(client), map[int32][]string{}
	all := map[string]*Membership{}
	for _, g := range listed {
		all[g.Group] = &Membership{Members: []Member{}, Owners: map[string]map[int32]Member{}}
		switch g.GroupType {
		case "streams":
			streams[g.Coordinator] = append(streams[g.Coordinator], g.Group)
		case "consumer":
			consumer = append(consumer, g.Group)
		default:
			classic = append(classic, g.Group)
		}
	}
	if len(classic) > 0 {
		described, err := bulk.Map(ctx, classic, admin.DescribeGroups)
		for _, id := range classic {
			g, m := described[id], all[id]
			m.State, m.Protocol, m.Err = g.State, g.Protocol, cmp.Or(g.Err, err)
			m.opaque = g.ProtocolType != "consumer"
			for _, member := range g.Members {
				var subscribed []string
				if joined, ok := member.Join.AsConsumer(); ok {
					subscribed = joined.Topics
				}
				assigned := (&kadm.DescribedGroup{Members: []kadm.DescribedGroupMember{member}}).AssignedPartitions()
				m.add(Member{Member: member.MemberID, Client: member.ClientID, Host: member.ClientHost}, member.InstanceID, subscribed, assigned)
			}
		}
	}
	if len(consumer) > 0 {
		described, err := bulk.Map(ctx, consumer, admin.DescribeConsumerGroups)
		for _, id := range consumer {
			g, m := described[id], all[id]
			m.State, m.Protocol, m.Epoch, m.Err = g.State, g.AssignorName, &g.Epoch, cmp.Or(g.Err, err)
			for _, member := range g.Members {
				m.add(Member{Member: member.MemberID, Client: member.ClientID, Host: member.ClientHost}, member.InstanceID, member.SubscribedTopics, member.Assignment)
			}
		}
	}
	for coordinator, ids := range streams {
		for part := range slices.Chunk(ids, bulk.NamesMax) {
			describeStreams(ctx, client, coordinator, part, all)
		}
	}
	return all
}
