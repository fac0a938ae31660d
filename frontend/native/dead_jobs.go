package native

// The guard has required Read on the group. As in the other frontends, a count also needs Describe on its topic, and a
// listing or a re-drive needs Read.

import (
	"context"
	"errors"
	"fmt"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/share"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

// deadEntryBytes is the heap cost of one entry of a response, without its text.
const deadEntryBytes = 256

func (c *call) countDead(ctx context.Context, request *wire.CountDead) (wire.Message, error) {
	queue, err := c.broker.Queues().Describe(ctx, request.Group)
	if errors.Is(err, group.ErrGroupNotFound) {
		return &wire.DeadCounts{}, nil
	}
	if err != nil {
		return nil, err
	}
	response, bytes := &wire.DeadCounts{IsQueue: 1}, 0
	for i, p := range queue.Partitions {
		firstOfTopic := i == 0 || queue.Partitions[i-1].Topic != p.Topic // tells the client which topics the queue reads
		if (p.Dead > 0 || p.Error != "" || firstOfTopic) && c.security.Allows(meta.OpDescribe, meta.ACLTopic, p.Topic) {
			response.Partitions = append(response.Partitions,
				wire.DeadCount{Partition: wire.Partition{Topic: p.TopicID, Number: p.Partition}, Topic: p.Topic, Dead: p.Dead, Unlisted: p.DeadUnlisted})
			bytes += deadEntryBytes + len(p.Topic)
		}
	}
	return response, c.admit(ctx, bytes)
}

// readablePartition authorizes access to the jobs of a partition.
func (c *call) readablePartition(p wire.Partition) (broker.SharePartition, error) {
	_, err := c.topicFor(meta.OpRead, p.Topic)
	return broker.SharePartition{Topic: p.Topic, Partition: p.Number}, err
}

func (c *call) listDead(ctx context.Context, request *wire.ListDead) (wire.Message, error) {
	id, err := c.readablePartition(request.Partition)
	if err != nil {
		return nil, err
	}
	list, err := c.broker.Queues().DeadJobs(ctx, request.Group, id, request.From)
	if err != nil {
		return nil, err
	}
	response, bytes := &wire.DeadList{Start: list.Start, Next: list.Next}, 0
	if list.More {
		response.More = 1
	}
	for _, dead := range list.Ranges {
		response.Ranges = append(response.Ranges, wire.DeadRange{First: dead.First, Last: dead.Last, Attempts: dead.Attempts, Cause: dead.Cause, Reason: dead.Reason})
		bytes += deadEntryBytes + len(dead.Reason)
	}
	return response, c.admit(ctx, bytes)
}

func (c *call) redrive(ctx context.Context, request *wire.Redrive) (wire.Message, error) {
	id, err := c.readablePartition(request.Partition)
	if err != nil {
		return nil, err
	}
	// Below that feature a leader may ignore Kept, and so repeat jobs that are done.
	if image := c.broker.Image(); !image.Finalized(meta.FeatureDeadJobs) {
		return nil, fmt.Errorf("%w: %s", wire.CodeUnsupported, image.Explain(meta.FeatureDeadJobs))
	}
	result, err := c.broker.Queues().Redrive(ctx, request.Group, id, share.Redrive{Offsets: request.Offsets, Kept: true, Run: request.Run, Step: request.Step})
	return &wire.Redriven{Handled: int32(result.Handled), Revived: int32(result.Revived), Removed: result.Expired, Skipped: result.Skipped}, err
}
