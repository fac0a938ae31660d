package broker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"ringlog/broker/internal/node"
	"ringlog/group/coord"
	"ringlog/meta"
)

// internalTopicSettings has the prefix of each internal topic's settings.
var internalTopicSettings = map[string]string{meta.OffsetsTopic: "offsets.topic.", meta.TransactionsTopic: "transaction.state.log."}

// leadCoordinators tells a runtime about changes in the leadership of its topic.
func (b *Broker) leadCoordinators(runtime *coord.Runtime, name string, delta *meta.Delta) {
	for _, topic := range delta.TopicsDeleted {
		if topic.Name == name {
			for i := range topic.Partitions {
				runtime.Resign(topic.Partitions[i].ID)
			}
		}
	}
	for _, topic := range slices.Concat(delta.TopicsCreated, delta.TopicsChanged) {
		if topic.Name == name {
			b.lead(runtime, topic)
		}
	}
}

// lead coordinates by the partitions that this broker leads, and no others.
func (b *Broker) lead(runtime *coord.Runtime, topic *meta.Topic) {
	for i := range topic.Partitions {
		p := &topic.Partitions[i]
		if p.Leader == b.options.NodeID {
			runtime.Lead(p.ID, p.LeaderEpoch)
		} else {
			runtime.Resign(p.ID)
		}
	}
}

// findCoordinator returns the leader of the partition of an internal topic that holds key.
func (b *Broker) findCoordinator(ctx context.Context, name, key string) (*meta.Broker, error) {
	topic, err := b.ensureInternalTopic(ctx, name)
	if err != nil {
		return nil, err
	}
	image := b.Image()
	leader := topic.Partitions[node.GroupPartition(key, len(topic.Partitions))].Leader
	coordinator, ok := image.Broker(leader)
	if !ok {
		return nil, fmt.Errorf("%w: the coordinator partition of %q has no leader", ErrCoordinatorUnavailable, key)
	}
	return coordinator, nil
}

// ensureInternalTopic returns an internal topic and creates it if need be.
func (b *Broker) ensureInternalTopic(ctx context.Context, name string) (*meta.Topic, error) {
	if topic, ok := b.Image().Topic(name); ok {
		return topic, nil
	}
	ctx, cancel := b.node.WithClosing(ctx)
	defer cancel()
	select {
	case b.groups.creating <- struct{}{}:
		defer func() { <-b.groups.creating }()
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrCoordinatorUnavailable, context.Cause(ctx))
	}
	if topic, ok := b.Image().Topic(name); ok {
		return topic, nil // somebody was faster
	}
	created, err := b.createInternalTopic(ctx, name)
	if err != nil {
		switch {
		case abandoned(ctx):
		case errors.Is(err, errBrokersJoining), errors.Is(err, context.DeadlineExceeded): // a missing quorum counts as a timeout
			b.node.LimitedLogger.Warn("cannot create an internal topic yet", "topic", name, "error", err)
		default:
			b.node.LimitedLogger.Error("cannot create an internal topic", "topic", name, "error", err)
		}
		return nil, fmt.Errorf("%w: %w", ErrCoordinatorUnavailable, err)
	}
	b.reconciler.settle() // until the coordinators know of it, too
	return created, nil
}

// createInternalTopic creates the topic with what is set for it. Its configurations are not checked as those of clients are:
// they come from here.
func (b *Broker) createInternalTopic(ctx context.Context, name string) (*meta.Topic, error) {
	d, prefix := b.options.Defaults, internalTopicSettings[name]
	if err := b.checkBrokersJoined(b.Image(), prefix+"replication.factor"); err != nil {
		return nil, err
	}
	topic := meta.NewTopic{
		Name: name, Internal: true,
		ReplicationFactor: b.internalReplicationFactor(prefix + "replication.factor"),
		Configs: map[string]string{
			"cleanup.policy":   "compact",
			"compression.type": "producer",
			"segment.bytes":    strconv.FormatInt(node.ConfigInteger(d, prefix+"segment.bytes"), 10),
		},
	}
	if name == meta.TransactionsTopic {
		topic.Configs["flush.messages"] = "1" // markers must never outlive their decision
	}
	if image := b.Image(); image.Clustered() {
		for _, change := range minISRChanges(topic.Configs, b.internalMinISR(image, name, int(topic.ReplicationFactor))) {
			topic.Configs[change.Name] = change.Value
		}
	}
	b.intend(&topic, int16(node.ConfigInteger(d, prefix+"replication.factor")))
	if err := topic.Draw(rand.Reader, int(node.ConfigInteger(d, prefix+"num.partitions"))); err != nil {
		return nil, err
	}
	result, err := b.options.Controller.Propose(ctx, meta.CreateTopics{Topics: []meta.NewTopic{topic}})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrControlPlane, err)
	}
	index, made := result.(meta.CreateTopicsResult).Index, result.(meta.CreateTopicsResult).Topics[0]
	if errors.Is(made.Err, meta.ErrTopicExists) { // another broker was faster
		err := b.node.Await(ctx, func(image *meta.Image) bool {
			_, ok := image.Topic(name)
			return ok
		})
		found, ok := b.Image().Topic(name)
		if err == nil && !ok {
			err = ErrUnknownTopic
		}
		return found, err
	}
	if err := b.awaitUsable(ctx, index, []*meta.Topic{made.Topic})[0]; err != nil {
		return nil, err
	}
	return made.Topic, made.Err
}
