package broker

import (
	"iter"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/meta"
)

// Topic is a topic as this broker serves it, with its logs. It is immutable; a
// change of the topic makes another.
//
// It embeds a *meta.Topic. Its field Config, a meta.TopicConfig, is what holds for the topic, set on it or by default.
type Topic = node.Topic

// PartitionCounters are the metrics of a partition on this broker.
type PartitionCounters = node.PartitionCounters

// Topic returns the topic of that name, or ErrUnknownTopic. name may be part of a
// request: it is not kept, and the call does not allocate.
func (b *Broker) Topic(name []byte) (*Topic, error) {
	return b.node.Topic(name)
}

// TopicByID returns the topic with that id, or ErrUnknownTopicID. The call does
// not allocate.
func (b *Broker) TopicByID(id meta.TopicID) (*Topic, error) {
	return b.node.TopicByID(id)
}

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

// WatchImage returns the current image and a channel that is closed when a newer one replaces it.
func (b *Broker) WatchImage() (*meta.Image, <-chan struct{}) { return b.node.WatchImage() }

// LeaderEpochAny is the epoch of a client that does not know the leader's epoch.
const LeaderEpochAny = node.LeaderEpochAny

func (b *Broker) leaderLog(topic *Topic, id, epoch int32) (*engine.Log, error) {
	return b.node.LeaderLog(topic, id, epoch)
}
