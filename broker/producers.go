package broker

import (
	"context"
	"slices"

	"ringlog/engine/replica"
)

// ActiveProducer is an idempotent producer that a partition remembers.
type ActiveProducer = replica.ProducerState

// Producers returns the producers that have appended to a partition and are remembered, in
// the order of their last appends.
func (b *Broker) Producers(ctx context.Context, topic *Topic, partition int32) ([]ActiveProducer, error) {
	if _, err := b.node.LeaderLog(topic, partition, LeaderEpochAny); err != nil {
		return nil, err
	}
	return b.localProducers(ctx, topic, partition)
}

func (b *Broker) localProducers(ctx context.Context, topic *Topic, partition int32) ([]ActiveProducer, error) {
	snapshot, err := b.engine.ReplicaSnapshot(ctx, b.node.LogID(&topic.Partitions[partition]))
	if err != nil {
		return nil, err
	}
	producers, err := replica.ReadProducers(snapshot)
	// A partition remembers markers for longer than their producers.
	expired := b.Now() - b.ProducerExpirationMillis()
	return slices.DeleteFunc(producers, func(p ActiveProducer) bool {
		return p.LastSequence < 0 && !p.InTransaction && max(p.LastAppend, p.LastTimestamp) < expired
	}), err
}
