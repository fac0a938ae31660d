package kafka

// DescribeShareGroupOffsets (key 90): versions 0 to 1, which adds the lag (KIP-1226).
// AlterShareGroupOffsets (key 91) and DeleteShareGroupOffsets (key 92): version 0. Both need a group without members.
//
// A partition in which the group has no position has start offset -1. So have all partitions of an unknown group.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/queuetag"
	"ringlog/internal/base/overlap"
	"ringlog/meta"
)

func describeShareGroupOffsets(ctx context.Context, c *call, asked *kmsg.DescribeShareGroupOffsetsRequest, answer *kmsg.DescribeShareGroupOffsetsResponse) {
	type askedGroup = kmsg.DescribeShareGroupOffsetsRequestGroup
	groups := merged(asked.Groups, func(g *askedGroup) string { return g.GroupID }, func(_, _ *askedGroup) {})
	answer.Groups = make([]kmsg.DescribeShareGroupOffsetsResponseGroup, len(groups))
	overlap.Each(len(groups), overlap.Reads, func(i int) {
		g := groups[i]
		one := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID}
		queue, err := c.session.protocol.broker.Queues().Describe(ctx, g.GroupID)
		if errors.Is(err, group.ErrGroupNotFound) {
			queue, err = new(broker.Queue), nil
			if c.session.protocol.broker.Image().Finalized(meta.FeatureQueueDefaults) {
				queue.Defaults = meta.QueueDefaultsUndecided
			}
		}
		if one.ErrorCode, one.ErrorMessage = c.answerTo(err); err == nil {
			queuetag.Set(&one.UnknownTags, c.queueTag(queue))
			c.describeShareOffsets(&one, g.Topics, queue.Partitions)
			c.exportQueue(ctx, &g.UnknownTags, &one)
		}
		answer.Groups[i] = one
	})
}

// describeShareOffsets adds the partitions of topics, or if that is nil all in which the group has a position.
func (c *call) describeShareOffsets(one *kmsg.DescribeShareGroupOffsetsResponseGroup, topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic, all []broker.QueuePartition) {
	add := func(p broker.QueuePartition) {
		if n := len(one.Topics); n == 0 || one.Topics[n-1].Topic != p.Topic {
			one.Topics = append(one.Topics, kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: p.Topic, TopicID: p.TopicID})
		}
		topic := &one.Topics[len(one.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{
			Partition: p.Partition, StartOffset: p.Start, LeaderEpoch: p.LeaderEpoch, Lag: p.Lag, UnknownTags: queueDetail(&p)})
	}
	known := map[broker.SharePartition]broker.QueuePartition{}
	for _, p := range all {
		if known[broker.SharePartition{Topic: p.TopicID, Partition: p.Partition}] = p; topics == nil && p.Start >= 0 {
			add(p)
		}
	}
	for _, t := range topics {
		var id meta.TopicID
		if topic, ok := c.session.protocol.broker.Image().Topic(t.Topic); ok {
			id = topic.ID
		}
		for _, number := range t.Partitions {
			p, ok := known[broker.SharePartition{Topic: id, Partition: number}]
			if !ok {
				p = broker.QueuePartition{Topic: t.Topic, TopicID: id, Partition: number, Start: -1, Lag: -1}
			}
			add(p)
		}
	}
}

func guardDescribeShareGroupOffsets(g guard, q *kmsg.DescribeShareGroupOffsetsRequest, r *kmsg.DescribeShareGroupOffsetsResponse) {
	denied := map[string][]kmsg.DescribeShareGroupOffsetsResponseGroupTopic{}
	for i := range q.Groups {
		one := &q.Groups[i]
		denied[one.GroupID] = append(denied[one.GroupID], withhold[kmsg.DescribeShareGroupOffsetsResponseGroupTopic](g, &one.Topics,
			func(t kmsg.DescribeShareGroupOffsetsRequestGroupTopic) error {
				return g.topic(meta.OpDescribe, t.Topic)
			})...)
	}
	each(g, &q.Groups, &r.Groups, func(one kmsg.DescribeShareGroupOffsetsRequestGroup) error {
		return g.group(meta.OpDescribe, one.GroupID)
	})
	hidden := func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool { return g.hidden(meta.ACLTopic, t.Topic) }
	for i := range r.Groups {
		if one := &r.Groups[i]; one.ErrorCode == 0 {
			one.Topics = append(slices.DeleteFunc(one.Topics, hidden), denied[one.GroupID]...)
		}
	}
}

func alterShareGroupOffsets(ctx context.Context, c *call, asked *kmsg.AlterShareGroupOffsetsRequest, answer *kmsg.AlterShareGroupOffsetsResponse) {
	if c.redrive(ctx, asked, answer) {
		return
	}
	b, request := c.session.protocol.broker, &group.AlterShareOffsets{GroupID: asked.GroupID}
	for _, t := range asked.Topics {
		one := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		topic, exists := b.Image().Topic(t.Topic)
		if exists {
			one.TopicID = topic.ID
		}
		for _, p := range t.Partitions {
			result := kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition}
			if exists && p.Partition >= 0 && int(p.Partition) < len(topic.Partitions) {
				request.Offsets = append(request.Offsets, group.ShareOffset{Topic: topic.ID, Partition: p.Partition, Offset: p.StartOffset})
			} else {
				result.ErrorCode, result.ErrorMessage = c.answerTo(group.ErrUnknownTopic)
			}
			one.Partitions = append(one.Partitions, result)
		}
		answer.Topics = append(answer.Topics, one)
	}
	if answer.ErrorCode, answer.ErrorMessage = c.answerTo(b.AlterShareOffsets(ctx, request)); answer.ErrorCode != 0 {
		answer.Topics = nil
	}
}

func deleteShareGroupOffsets(ctx context.Context, c *call, asked *kmsg.DeleteShareGroupOffsetsRequest, answer *kmsg.DeleteShareGroupOffsetsResponse) {
	b, ids := c.session.protocol.broker, make([]meta.TopicID, len(asked.Topics))
	for i, t := range asked.Topics {
		if topic, ok := b.Image().Topic(t.Topic); ok {
			ids[i] = topic.ID
		}
	}
	changed, err := broker.AskGroup[*group.ShareOffsetsChanged](ctx, b, asked.GroupID, &group.DeleteShareOffsets{GroupID: asked.GroupID, Topics: ids})
	if err == nil {
		err = changed.Err
	}
	if answer.ErrorCode, answer.ErrorMessage = c.answerTo(err); err != nil {
		return
	}
	for i, t := range asked.Topics {
		one := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic, TopicID: ids[i]}
		if !changed.Deleted[i] {
			one.ErrorCode, one.ErrorMessage = c.answerTo(fmt.Errorf("%w: the group has no offsets in %s", group.ErrUnknownTopic, clip(t.Topic)))
		}
		answer.Topics = append(answer.Topics, one)
	}
}
