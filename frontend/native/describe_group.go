package native

import (
	"context"
	"maps"
	"slices"

	"ringlog/broker"
	"ringlog/frontend/security"
	"ringlog/group"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

// groupPartitionBytes is the heap cost of one partition in a Group response: its offset and its assignment.
const groupPartitionBytes = 64

// describeGroup combines Kafka's OffsetFetch with the describe request of the group's type, and hides what they hide.
func (c *call) describeGroup(ctx context.Context, request *wire.DescribeGroup) (wire.Message, error) {
	fetch := &group.OffsetFetchGroup{GroupID: request.Group, MemberEpoch: -1, All: true}
	fetched, err := broker.AwaitGroup[*group.OffsetsFetched](ctx, c.broker.StartFetchOffsets(ctx, fetch))
	if err != nil {
		return nil, err
	}
	overview, err := broker.AskGroup[*group.Overview](ctx, c.broker, request.Group, &group.DescribeAny{GroupID: request.Group})
	if err != nil {
		return nil, err
	}
	memberTopics := overview.Subscribed
	for _, member := range overview.Members {
		for _, of := range member.Assigned {
			memberTopics = append(memberTopics, of.Topic)
		}
	}
	image, topics, partitions := c.broker.Image(), map[string]*meta.Topic{}, 0
	include := func(name string) (allowed bool) {
		if topics[name] != nil {
			return true
		}
		allowed = c.security.Allows(meta.OpDescribe, meta.ACLTopic, name)
		if topic, exists := image.Topic(name); allowed && exists {
			topics[name] = topic
			partitions += len(topic.Partitions)
		}
		return allowed
	}
	for _, name := range memberTopics {
		if !include(name) && overview.Type != group.TypeClassic { // Kafka's DescribeGroups checks no topic
			return nil, security.ErrTopicDenied
		}
	}
	for _, of := range fetched.Topics {
		include(of.Topic)
	}
	if err := c.admit(ctx, partitions*groupPartitionBytes); err != nil {
		return nil, err
	}
	return &wire.Group{
		Index: image.Index, Type: overview.Type, State: overview.State,
		Members: groupMembers(overview.Members, topics), Topics: groupTopics(fetched.Topics, topics),
	}, fetched.Err
}

// groupMembers leaves out the assigned partitions that are not in topics.
func groupMembers(members []group.MemberOverview, topics map[string]*meta.Topic) []wire.GroupMember {
	described := make([]wire.GroupMember, len(members))
	for i, member := range members {
		described[i] = wire.GroupMember{ID: member.MemberID, InstanceID: member.InstanceID, ClientID: member.ClientID, Host: member.ClientHost}
		for _, of := range member.Assigned {
			for _, number := range of.Partitions {
				if topic := topics[of.Topic]; topic != nil && uint(number) < uint(len(topic.Partitions)) {
					described[i].Assigned = append(described[i].Assigned, wire.Partition{Topic: topic.ID, Number: number})
				}
			}
		}
	}
	return described
}

// groupTopics returns the offset in every partition of topics, in name order.
func groupTopics(offsets []group.OffsetFetchTopic, topics map[string]*meta.Topic) (described []wire.GroupTopic) {
	byName := make(map[string][]group.OffsetFetchPartition, len(offsets))
	for _, of := range offsets {
		if topic := topics[of.Topic]; topic != nil && (of.ID.IsZero() || of.ID == topic.ID) { // not an earlier topic of that name
			byName[of.Topic] = of.Partitions
		}
	}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		committed := slices.Repeat([]int64{group.NoOffset}, len(topics[name].Partitions))
		for _, p := range byName[name] {
			if uint(p.Partition) < uint(len(committed)) {
				committed[p.Partition] = max(p.Offset, group.NoOffset)
			}
		}
		described = append(described, wire.GroupTopic{Name: name, ID: topics[name].ID, Committed: committed})
	}
	return described
}
