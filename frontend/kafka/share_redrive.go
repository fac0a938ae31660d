package kafka

// Ringlog's tagged fields of DescribeShareGroupOffsets and AlterShareGroupOffsets; see package queuetag.

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/queuetag"
	"ringlog/group/share"
	"ringlog/meta"
)

func (c *call) queueTag(q *broker.Queue) queuetag.Queue {
	image := c.session.protocol.broker.Image()
	return queuetag.Queue{DeadLetterTopic: q.DeadLetterTopic, Defaults: q.Defaults.String(),
		KeepsDeadJobs: image.Finalized(meta.FeatureDeadJobs), ListsAllDeadJobs: image.Finalized(meta.FeatureDeadList)}
}

func queueDetail(p *broker.QueuePartition) (tags kmsg.Tags) {
	queuetag.Set(&tags, queuetag.Partition{
		Counts: queuetag.Counts{Waiting: p.Waiting, InFlight: p.InFlight, BackedOff: p.BackedOff, DeadPending: p.DeadPending, Dead: p.Dead, Lost: p.Lost,
			DeadRemoved: p.DeadRemoved, DeadUnlisted: p.DeadUnlisted},
		Finished: p.Finished(), OldestMillis: p.OldestMillis, DeadLetterError: p.DeadLetterError, DeadLetterWarning: p.DeadLetterWarning, Error: p.Error,
	})
	return tags
}

// redrive serves a request whose only partition is queuetag.RedrivePartition, and reports whether it was one.
// The guard of AlterShareGroupOffsets has required Read on the group and the topic.
func (c *call) redrive(ctx context.Context, asked *kmsg.AlterShareGroupOffsetsRequest, answer *kmsg.AlterShareGroupOffsetsResponse) bool {
	if len(asked.Topics) != 1 || len(asked.Topics[0].Partitions) != 1 || asked.Topics[0].Partitions[0].Partition != queuetag.RedrivePartition {
		return false
	}
	b, t := c.session.protocol.broker, &asked.Topics[0]
	result := kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: queuetag.RedrivePartition}
	request, tagged := queuetag.Get[queuetag.Redrive](&t.Partitions[0].UnknownTags)
	if !tagged {
		return false
	}
	err := fmt.Errorf("%w: %s", group.ErrUnknownTopic, clip(t.Topic))
	if topic, ok := b.Image().Topic(t.Topic); ok {
		var done queuetag.Redriven
		if done, err = redriveOrList(ctx, b, asked.GroupID, topic.ID, request); err == nil {
			queuetag.Set(&result.UnknownTags, done)
		}
	}
	result.ErrorCode, result.ErrorMessage = c.answerTo(err)
	answer.Topics = []kmsg.AlterShareGroupOffsetsResponseTopic{{Topic: t.Topic, Partitions: []kmsg.AlterShareGroupOffsetsResponseTopicPartition{result}}}
	return true
}

func redriveOrList(ctx context.Context, b *broker.Broker, groupID string, topic meta.TopicID, r queuetag.Redrive) (queuetag.Redriven, error) {
	id := broker.SharePartition{Topic: topic, Partition: r.Partition}
	if r.ListFrom != nil {
		list, err := b.Queues().DeadJobs(ctx, groupID, id, *r.ListFrom)
		return queuetag.Redriven{List: &list}, err
	}
	done, err := b.Queues().Redrive(ctx, groupID, id,
		share.Redrive{Offsets: r.Offsets, Check: r.Check, Once: r.Once, Kept: r.Kept, Pin: r.Pin, Checksums: r.Checksums, Run: r.Run, Step: r.Step,
			EarlierTopic: r.EarlierTopic})
	return queuetag.Redriven{Handled: done.Handled, Revived: done.Revived, Expired: done.Expired, Checked: done.Checked, Skipped: done.Skipped}, err
}
