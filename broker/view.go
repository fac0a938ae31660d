package broker

import (
	"iter"

	"ringlog/broker/internal/node"
)

// Topic is a topic as this broker serves it, with its logs. It is immutable; a
// change of the topic makes another.
//
// It embeds a *meta.Topic. Its field Config, a meta.TopicConfig, is what holds for the topic, set on it or by default.
type Topic = node.Topic

// PartitionCounters are the metrics of a partition on this broker.
type PartitionCounters = node.PartitionCounters

// Topics visits the topics that requests see, in no order.
func (b *Broker) Topics() iter.Seq[*Topic] {
	return func(visit func(*Topic) bool) {
		for found := range b.Image().Topics() {
			if topic, ok := b.reconciler.topic(found); ok && !visit(topic) {
				return
			}
		}
	}
}

// LeaderEpochAny is the epoch of a client that does not know the leader's epoch.
const LeaderEpochAny = node.LeaderEpochAny
