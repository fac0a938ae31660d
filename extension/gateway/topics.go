package gateway

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/frontend/topicadmin"
	"ringlog/internal/base/apistats"
	"ringlog/internal/base/units"
	"ringlog/meta"
)

// topic returns a topic if the client may use it for op. A denial does not reveal whether it exists.
func (s *session) topic(op meta.Operation, name string) (*broker.Topic, error) {
	if err := s.security.Check(op, meta.ACLTopic, name); err != nil {
		return nil, fail(extension.ErrDenied, "%v on topic %.249q is not allowed", op, name)
	}
	topic, err := s.g.findTopic(name)
	if err != nil {
		return nil, cmp.Or(meta.CheckTopicName(name), err)
	}
	return topic, nil
}

func (g *Gateway) findTopic(name string) (*broker.Topic, error) {
	topic, err := g.Broker.Topic([]byte(name))
	if errors.Is(err, broker.ErrUnknownTopic) {
		err = fail(extension.ErrNotFound, "topic %.249s does not exist", name)
	}
	return topic, err
}

func checkPartition(topic *broker.Topic, partition int32) error {
	if _, ok := topic.Partition(partition); !ok {
		return fail(extension.ErrNotFound, "topic %s has partitions 0 to %d, not %d", topic.Name, len(topic.Partitions)-1, partition)
	}
	return nil
}

// current returns a topic with its present leaders.
func (g *Gateway) current(topic *broker.Topic) (*meta.Topic, error) {
	if now, ok := g.Broker.Image().TopicByID(topic.ID); ok {
		return now, nil
	}
	return nil, fail(extension.ErrNotFound, "topic %s was deleted", topic.Name)
}

// leaderOf returns the present leader of a partition.
func (g *Gateway) leaderOf(topic *broker.Topic, partition int32) (int32, error) {
	now, err := g.current(topic)
	if err != nil {
		return meta.NoLeader, err
	}
	return requireLeader(now, partition)
}

// leaderlessError is the ErrUnavailable of a partition that the metadata shows without a leader.
type leaderlessError struct {
	error
	leaderEpoch int32
}

func (e leaderlessError) Unwrap() error { return e.error }

func requireLeader(topic *meta.Topic, partition int32) (int32, error) {
	leader := topic.Partitions[partition].Leader
	if leader == meta.NoLeader {
		err := fail(extension.ErrUnavailable, "partition %s-%d has no leader", topic.Name, partition)
		return leader, leaderlessError{err, topic.Partitions[partition].LeaderEpoch}
	}
	return leader, nil
}

// CreateTopic implements extension.Log.
func (s *session) CreateTopic(ctx context.Context, name string, config extension.TopicConfig) error {
	return s.do(ctx, apistats.CreateTopics, operationTimeout, func(ctx context.Context) error {
		if config.Partitions < 0 || config.ReplicationFactor < 0 {
			return fail(extension.ErrInvalid, "the partition count and the replication factor must not be negative")
		}
		spec := broker.TopicSpec{Name: name, Partitions: cmp.Or(config.Partitions, -1), ReplicationFactor: cmp.Or(config.ReplicationFactor, -1), Configs: map[string]string{}}
		for setting, entered := range config.Configs {
			value, err := units.EnteredSetting(setting, entered)
			if err != nil {
				return fail(extension.ErrInvalid, "%.64s: %.256v", setting, err)
			}
			spec.Configs[setting] = value
		}
		err := s.mutations().Create(ctx, false, spec)[0].Err
		if errors.Is(err, security.ErrTopicDenied) {
			return fail(extension.ErrDenied, "creating topic %.249q is not allowed", name)
		}
		return err
	})
}

// DeleteTopic implements extension.Log.
func (s *session) DeleteTopic(ctx context.Context, name string) error {
	return s.do(ctx, apistats.DeleteTopics, operationTimeout, func(ctx context.Context) error {
		topics := []broker.DeletedTopic{{Name: name}}
		s.mutations().Delete(ctx, topics)
		if errors.Is(topics[0].Err, security.ErrTopicDenied) {
			return fail(extension.ErrDenied, "deleting topic %.249q is not allowed", name)
		}
		if topics[0].Err == nil {
			s.unmarkTopic(name)
		}
		return topics[0].Err
	})
}

func (s *session) mutations() topicadmin.Client {
	return topicadmin.Client{Broker: s.g.Broker, Security: s.security, ID: s.clientID, AutoCreation: s.g.AutoCreateTopics, Deletion: s.g.DeleteTopics}
}

// writableTopic creates a missing topic if the broker and the ACLs allow it.
func (s *session) writableTopic(ctx context.Context, name string) (topic *broker.Topic, created bool, err error) {
	topic, err = s.topic(meta.OpWrite, name)
	if !errors.Is(err, extension.ErrNotFound) {
		return topic, false, err
	}
	spec := broker.TopicSpec{Name: name, Partitions: -1, ReplicationFactor: -1, OnDemand: true}
	switch failure := s.mutations().Create(ctx, false, spec)[0].Err; {
	case errors.Is(failure, security.ErrTopicDenied), errors.Is(failure, broker.ErrUnknownTopic):
		return nil, false, err
	case failure != nil && !errors.Is(failure, meta.ErrTopicExists):
		return nil, false, failure
	}
	err = s.g.retry(ctx, func() (err error) { // another node may have been faster
		if topic, err = s.g.Broker.Topic([]byte(name)); err != nil {
			return fail(extension.ErrUnavailable, "topic %s is being created", name)
		}
		return nil
	})
	return topic, true, err
}

// Topics implements extension.Log.
func (s *session) Topics(ctx context.Context) (names []string, err error) {
	err = s.do(ctx, apistats.Metadata, operationTimeout, func(context.Context) error {
		for topic := range s.g.Broker.Image().Topics() {
			if !topic.Internal && s.security.Allows(meta.OpDescribe, meta.ACLTopic, topic.Name) {
				names = append(names, topic.Name)
			}
		}
		slices.Sort(names)
		return nil
	})
	return names, err
}

// Partitions implements extension.Log.
func (s *session) Partitions(ctx context.Context, name string) (partitions []extension.Partition, err error) {
	err = s.do(ctx, apistats.Metadata, operationTimeout, func(context.Context) error {
		topic, err := s.topic(meta.OpDescribe, name)
		for i := 0; err == nil && i < len(topic.Partitions); i++ {
			p := &topic.Partitions[i]
			partitions = append(partitions, extension.Partition{Leader: p.Leader, Replicas: slices.Clone(p.Replicas), InSync: slices.Clone(p.ISR)})
		}
		return err
	})
	return partitions, err
}
