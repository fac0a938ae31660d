package broker

import (
	"context"

	"ringlog/broker/internal/queue"
	"ringlog/group"
	"ringlog/group/queuetag"
	"ringlog/group/share"
	"ringlog/meta"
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

// OpenShareSession starts a session, which the caller must close.
func (b *Broker) OpenShareSession(groupID string) (*ShareSession, error) {
	return b.queues.OpenSession(groupID)
}

// DescribeQueue describes a share group by asking its coordinator and the leaders of its partitions.
func (b *Broker) DescribeQueue(ctx context.Context, groupID string) (*Queue, error) {
	return b.queues.Describe(ctx, groupID)
}

// QueueDefaults returns the defaults of a share group, or Kafka's for any other id. It waits for the group's
// coordinator until ctx ends.
func (b *Broker) QueueDefaults(ctx context.Context, groupID string) (meta.QueueDefaults, error) {
	return b.queues.QueueDefaults(ctx, groupID)
}

// DeadJobs lists the dead jobs that a share group keeps in a partition, from an offset on. The caller must have
// checked that the user may read the topic.
func (b *Broker) DeadJobs(ctx context.Context, groupID string, id SharePartition, from int64) (share.DeadList, error) {
	return b.queues.DeadJobs(ctx, groupID, id, from)
}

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

// JobState describes what a share group has done with one record. The caller must have checked that the user may read
// the topic.
func (b *Broker) JobState(ctx context.Context, groupID string, id SharePartition, offset int64) (share.Job, error) {
	return b.queues.JobState(ctx, groupID, id, offset)
}

// ShareMetrics returns the current figures.
func (b *Broker) ShareMetrics() ShareMetrics { return b.queues.Metrics() }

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

// Redrive makes finished offsets, in ascending order, available to a share group again, and returns when that is
// durable. After an error it may have taken effect.
func (b *Broker) Redrive(ctx context.Context, groupID string, id SharePartition, offsets []int64) (share.Redriven, error) {
	return b.RedriveWith(ctx, groupID, id, share.Redrive{Offsets: offsets})
}

// RedriveWith is Redrive with options. With Once it is safe to repeat.
func (b *Broker) RedriveWith(ctx context.Context, groupID string, id SharePartition, redrive share.Redrive) (share.Redriven, error) {
	return b.queues.Redrive(ctx, groupID, id, redrive)
}

// ExportQueue returns the stored progress of a share group for a mirror. It leaves out the dead jobs of the
// topics that the user may not read.
func (b *Broker) ExportQueue(ctx context.Context, groupID string, mayRead func(topic string) bool) (map[meta.TopicID]queuetag.Exported, error) {
	return b.queues.Export(ctx, groupID, mayRead)
}
