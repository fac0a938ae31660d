package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine/replica"
	"ringlog/group"
	"ringlog/meta"
	"ringlog/replication"
)

const (
	// confirmTimeout bounds how long a request waits for followers to confirm this broker's leaderships.
	confirmTimeout = 2 * time.Second
)

type confirmationKey struct{}

// ShareConfirmation returns a context for the ListOffset and StartFetchOffsets calls of one request. They then share
// their round trips to the followers, and their timeouts.
func (b *Broker) ShareConfirmation(ctx context.Context) context.Context {
	service := b.replication.Load()
	if service == nil || ctx.Value(confirmationKey{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, confirmationKey{}, new(replication.Tickets))
}

// confirmLeader waits until the partition's high watermark is known to cover all earlier acknowledgements.
func (b *Broker) confirmLeader(ctx context.Context, topic *meta.Topic, partition int32) error {
	service := b.replication.Load()
	if service == nil {
		return nil
	}
	ticket, issuedAt := service.Ticket(b.ShareConfirmation(ctx).Value(confirmationKey{}).(*replication.Tickets), topic.ID, partition)
	return b.awaitReplicas(ctx, topic, partition, replication.Wait{Ticket: ticket, Timeout: confirmTimeout - time.Since(issuedAt)})
}

// rejectedByState reports whether err says that the log lacks earlier batches or markers of the producer.
func rejectedByState(err error) bool {
	return errors.Is(err, replica.ErrOutOfOrderSequence) || errors.Is(err, replica.ErrInvalidTxnState)
}

func (p *Produce) needsConfirmation() bool {
	return slices.ContainsFunc(p.Parts, func(part ProducePart) bool { return rejectedByState(part.Err) })
}

// confirmRejections completes a produce with errors that clients treat as final. A deposed leader lacks its successor's
// batches, so without confirmation the client is told to retry instead.
func (p *Produce) confirmRejections() {
	ctx := p.broker.ShareConfirmation(p.broker.closing)
	for i := range p.Parts {
		if part := &p.Parts[i]; rejectedByState(part.Err) && p.broker.confirmLeader(ctx, part.Topic.Topic, part.Partition) != nil {
			part.Err = ErrNotLeader
		}
	}
	p.countErrors()
	p.Done(p)
}

// StartFetchOffsets is StartAskGroup for committed offsets. It first confirms that no other broker has taken over the group.
func (b *Broker) StartFetchOffsets(ctx context.Context, request *group.OffsetFetchGroup) GroupAnswer {
	if topic, ok := b.Image().Topic(meta.OffsetsTopic); ok {
		if err := b.confirmLeader(ctx, topic, int32(node.GroupPartition(request.GroupID, len(topic.Partitions)))); err != nil {
			return groupRefused(fmt.Errorf("%w: %v", ErrNotCoordinator, err))
		}
	}
	return b.StartAskGroup(request.GroupID, request)
}

// awaitReplicas waits for a condition on a partition that this broker leads. A standalone broker does not wait.
func (b *Broker) awaitReplicas(ctx context.Context, topic *meta.Topic, partition int32, w replication.Wait) error {
	service := b.replication.Load()
	if service == nil {
		return nil
	}
	w.Topic, w.Partition, w.LeaderEpoch = topic.ID, partition, topic.Partitions[partition].LeaderEpoch
	return service.Await(ctx, w)
}
