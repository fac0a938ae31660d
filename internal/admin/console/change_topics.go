package console

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"ringlog/broker"
	"ringlog/internal/base/units"
	"ringlog/internal/security"
	"ringlog/meta"
)

// rejected gives an error of the broker its status: unless the cluster failed, the request was at fault.
func rejected(err error) error {
	switch {
	case err == nil, errors.Is(err, broker.ErrControlPlane), errors.Is(err, broker.ErrLogOffline), errors.Is(err, broker.ErrClosed):
		return err
	case errors.Is(err, meta.ErrTopicExists):
		return conflict("%v", err)
	}
	return invalid("%v", err)
}

// only returns the error of a request, or else that of its only element.
func only(errs []error, err error) error {
	if err != nil {
		return err
	}
	return rejected(errs[0])
}

// settings reads name=value lines, whose values may have units. An empty value restores the default.
func (r *request) settings() (changes []meta.ConfigChange, err error) {
	pairs, err := r.lines("config")
	for _, pair := range pairs {
		change := meta.ConfigChange{Name: pair[0], Op: meta.ConfigDelete}
		if pair[1] != "" {
			change.Op = meta.ConfigSet
			if change.Value, err = units.Setting(pair[0], pair[1]); err != nil {
				return nil, invalid("%s: %v", pair[0], err)
			}
		}
		changes = append(changes, change)
	}
	return changes, err
}

func (c *Console) createTopic(r *request) (*outcome, error) {
	name := r.text("topic")
	if err := r.explain(r.AuthorizeCreate(name), meta.OpCreate, meta.ACLTopic, name); err != nil {
		return nil, err
	}
	partitions, badPartitions := r.integer("partitions", -1, 1, meta.PartitionsPerRequestMax)
	replicas, badReplicas := r.integer("replicas", -1, 1, math.MaxInt16)
	settings, badSettings := r.settings()
	if err := cmp.Or(badPartitions, badReplicas, badSettings); err != nil {
		return nil, err
	}
	if err := r.Reserve(security.MutationRate, int(max(partitions, 1))); err != nil {
		return nil, err
	}
	spec := broker.TopicSpec{Name: name, Partitions: int32(partitions), ReplicationFactor: int16(replicas), Configs: map[string]string{}}
	for _, setting := range settings {
		if setting.Op == meta.ConfigSet {
			spec.Configs[setting.Name] = setting.Value
		}
	}
	created, err := c.Broker().CreateTopics(r.ctx, []broker.TopicSpec{spec}, false)
	if err == nil {
		err = rejected(created[0].Err)
	}
	if err != nil {
		return nil, err
	}
	return r.topicOutcome(name, len(created[0].Topic.Partitions), "topic", meta.OpDescribe), nil
}

// topicOutcome leads to a page of the topic if the user has the operation that it needs.
func (r *request) topicOutcome(name string, partitions int, page string, op meta.Operation) *outcome {
	result := &outcome{Topic: name, Partitions: partitions, next: link("topics")}
	if r.Allows(op, meta.ACLTopic, name) {
		result.next = link(page, "topic", name)
	}
	return result
}

// alterTopic changes settings, adds partitions, or both. It validates both before it applies either.
func (c *Console) alterTopic(r *request) (*outcome, error) {
	count, badCount := r.integer("partitions", 0, 1, math.MaxInt32)
	settings, badSettings := r.settings()
	if err := cmp.Or(badCount, badSettings); err != nil {
		return nil, err
	}
	var operations []meta.Operation
	if len(settings) > 0 {
		operations = append(operations, meta.OpAlterConfigs)
	}
	if count > 0 {
		operations = append(operations, meta.OpAlter)
	}
	var topic *broker.Topic
	err := invalid("give a partition count or a setting to change")
	for _, op := range operations {
		if topic, err = c.requireTopic(r, op); err != nil {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	grow := func(validateOnly bool) error {
		if count == 0 {
			return nil
		}
		return only(c.Broker().CreatePartitions(r.ctx, []broker.PartitionsSpec{{Name: topic.Name, Count: int32(count)}}, validateOnly))
	}
	if err = grow(true); err == nil && count > 0 {
		err = r.Reserve(security.MutationRate, int(count)-len(topic.Partitions))
	}
	if err == nil && len(settings) > 0 {
		err = only(c.Broker().AlterConfigs(r.ctx, []meta.ConfigAlteration{{Scope: meta.ConfigOfTopic, Topic: topic.ID, Changes: settings}}, false))
	}
	if err != nil {
		return nil, err
	}
	if err := grow(false); err != nil {
		return nil, fmt.Errorf("any settings were changed, but adding partitions failed: %w", err)
	}
	if count > 0 {
		return r.topicOutcome(topic.Name, int(count), "topic", meta.OpDescribe), nil
	}
	return r.topicOutcome(topic.Name, len(topic.Partitions), "topic-config", meta.OpDescribeConfigs), nil
}

func (c *Console) deleteTopic(r *request) (*outcome, error) {
	if r.text("confirm") != r.text("topic") { // checked first, so that the audit log has no deletion that was not meant
		return nil, invalid("to confirm, enter the topic's name again")
	}
	topic, err := c.requireTopic(r, meta.OpDelete)
	if err != nil {
		return nil, err
	}
	if !c.TopicDeletion {
		return nil, conflict("topic deletion is disabled by delete.topic.enable")
	}
	if err := r.Reserve(security.MutationRate, len(topic.Partitions)); err != nil {
		return nil, err
	}
	deleted, err := c.Broker().DeleteTopics(r.ctx, []meta.TopicID{topic.ID})
	if err == nil {
		err = rejected(deleted[0].Err)
	}
	return &outcome{Topic: topic.Name, next: link("topics")}, err
}
