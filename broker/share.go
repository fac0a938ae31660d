package broker

import (
	"context"

	"ringlog/broker/internal/queue"
	"ringlog/group"
)

// Errors of share groups.
var (
	// ErrShareSessionLimit is returned when the broker has group.share.max.share.sessions sessions.
	ErrShareSessionLimit = queue.ErrShareSessionLimit
	// ErrShareUnconfirmed is returned when the group's coordinator has not stored a change in time. It may still do so.
	ErrShareUnconfirmed = queue.ErrShareUnconfirmed
)

// The types of package queue that frontends use.
type (
	SharePartition = queue.SharePartition
	ShareSession   = queue.Session
	ShareAcks      = queue.Acks
	ShareFetch     = queue.Request
	ShareRecords   = queue.Records
	SharePart      = queue.Part
	ShareMetrics   = queue.Metrics
	Queue          = queue.Description
	QueuePartition = queue.PartitionStatus
)

// QueuesWithUnlistedJobs returns the queues that this broker coordinates and that may have dead jobs which only their
// letters know. It asks no other broker, and leaves out the coordinators that are loading.
func (b *Broker) QueuesWithUnlistedJobs(ctx context.Context) (groupIDs []string) {
	pages, _ := host{b}.ListQueues(ctx)
	for _, page := range pages {
		for _, listed := range page.Groups {
			if b.queues.MayHaveUnlistedJobs(ctx, listed.GroupID) {
				groupIDs = append(groupIDs, listed.GroupID)
			}
		}
	}
	return groupIDs
}

// ShareHeartbeat passes a heartbeat to the group's coordinator, which must be this broker.
func (b *Broker) ShareHeartbeat(ctx context.Context, request *group.ShareHeartbeat) (*group.ShareHeartbeatAnswer, error) {
	answer, err := AskGroup[*group.ShareHeartbeatAnswer](ctx, b, request.GroupID, request)
	if err != nil {
		return nil, err
	}
	return answer, answer.Err
}

// AlterShareOffsets resets share-partitions of a group that this broker coordinates.
func (b *Broker) AlterShareOffsets(ctx context.Context, request *group.AlterShareOffsets) error {
	epochs, err := b.queues.ResetEpochs(ctx, request.Offsets)
	if err != nil {
		return err
	}
	reset := *request
	reset.Epochs = epochs
	answer, err := AskGroup[*group.ShareOffsetsChanged](ctx, b, request.GroupID, &reset)
	if err != nil {
		return err
	}
	b.queues.RecordStart(request.GroupID)
	return answer.Err
}

// MirrorQueue is MirrorOffsets for a share group. It sets the epochs of the request.
func (b *Broker) MirrorQueue(ctx context.Context, index uint64, request group.MirrorShare) (group.ShareMirrored, error) {
	if err := b.node.AwaitIndex(ctx, index); err != nil {
		return group.ShareMirrored{}, err
	}
	b.reconciler.settle()
	offsets := make([]group.ShareOffset, len(request.Partitions))
	for i, p := range request.Partitions {
		offsets[i] = group.ShareOffset{Topic: p.Topic, Partition: p.Partition, Offset: p.Progress.Next}
	}
	epochs, err := b.queues.ResetEpochs(ctx, offsets)
	if err != nil {
		return group.ShareMirrored{}, err
	}
	for i, epoch := range epochs {
		request.Partitions[i].Epoch = epoch
	}
	result, err := AskGroup[*group.ShareMirrored](ctx, b, request.GroupID, &request)
	if err != nil {
		return group.ShareMirrored{}, err
	}
	if result.Changed {
		b.queues.RecordStart(request.GroupID)
	}
	return *result, result.Err
}
