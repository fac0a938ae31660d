package kafka

// Ringlog's tagged fields of DescribeShareGroupOffsets and AlterShareGroupOffsets; see package queuetag.

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/internal/base/queuetag"
	"ringlog/internal/base/share"
)

func queueDetail(p *broker.QueuePartition) (tags kmsg.Tags) {
	queuetag.Set(&tags, queuetag.Partition{
		Counts:   queuetag.Counts{Waiting: p.Waiting, InFlight: p.InFlight, BackedOff: p.BackedOff, DeadPending: p.DeadPending, Dead: p.Dead, Lost: p.Lost},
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
		done, failure := b.RedriveWith(ctx, asked.GroupID, broker.SharePartition{Topic: topic.ID, Partition: request.Partition},
			share.Redrive{Offsets: request.Offsets, Check: request.Check, Once: request.Once, Pin: request.Pin, Checksums: request.Checksums, Run: request.Run, Step: request.Step})
		if err = failure; err == nil {
			queuetag.Set(&result.UnknownTags, queuetag.Redriven{Handled: done.Handled, Revived: done.Revived, Expired: done.Expired, Checked: done.Checked})
		}
	}
	result.ErrorCode, result.ErrorMessage = c.answerTo(err)
	answer.Topics = []kmsg.AlterShareGroupOffsetsResponseTopic{{Topic: t.Topic, Partitions: []kmsg.AlterShareGroupOffsetsResponseTopicPartition{result}}}
	return true
}
