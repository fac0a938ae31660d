// Package topicadmin creates, alters and deletes topics, ACLs, users and quotas for the clients of every frontend.
//
// Client.Admit decides who may make a change and what it costs. As in KIP-599, controller_mutation_rate is charged
// for each topic after it was validated, with the number of partitions that are created or deleted. A change that is
// denied, invalid or only validated costs nothing.
//
// This package is implementation, and can change in any release.
package topicadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"ringlog/broker"
	"ringlog/frontend/security"
	"ringlog/meta"
)

// ErrDeletionDisabled rejects a deletion.
var ErrDeletionDisabled = errors.New("mutation: topic deletion is disabled by delete.topic.enable")

// Throttling is what happens to a client that is over its quota.
type Throttling int

const (
	// Reject rejects the change with a security.QuotaError.
	Reject Throttling = iota
	// RejectAndMute rejects the change and mutes the connection.
	RejectAndMute
	// Mute makes the change and mutes the connection, for Kafka request versions that lack the error code.
	Mute
)

// Client is the sender of one request. Its methods block.
type Client struct {
	Broker *broker.Broker
	// Security is nil for a client without ACLs and quotas.
	Security   *security.Session
	ID         string
	Throttling Throttling
	// AutoCreation is auto.create.topics.enable, and Deletion is delete.topic.enable.
	AutoCreation, Deletion bool
}

// Admit authorizes and audits Create, Alter, AlterConfigs or Delete on a topic, and returns the function that charges
// the change. It looks nothing up, so a denial does not reveal whether the topic exists.
func (c Client) Admit(op meta.Operation, topic string) (charge func(partitions int) error, err error) {
	if op == meta.OpCreate {
		err = c.Security.CheckCreate(topic)
	} else {
		err = c.Security.Check(op, meta.ACLTopic, topic)
	}
	return func(partitions int) error {
		switch c.Throttling {
		case Mute:
			c.Security.Charge(security.MutationRate, c.ID, partitions)
			return nil
		case RejectAndMute:
			return c.Security.Reserve(security.MutationRate, c.ID, partitions)
		}
		return c.Security.Spend(security.MutationRate, c.ID, partitions)
	}, err
}

// Create is Broker.CreateTopics with a result for each spec, in order.
func (c Client) Create(ctx context.Context, validateOnly bool, specs ...broker.TopicSpec) []broker.CreatedTopic {
	results := make([]broker.CreatedTopic, len(specs))
	var admitted []broker.TopicSpec
	var at []int
	for i, spec := range specs {
		if results[i].Name = spec.Name; spec.OnDemand && !c.AutoCreation {
			results[i].Err = broker.ErrUnknownTopic
		} else if spec.Admit, results[i].Err = c.Admit(meta.OpCreate, spec.Name); results[i].Err == nil {
			admitted, at = append(admitted, spec), append(at, i)
		}
	}
	created, err := c.Broker.CreateTopics(ctx, admitted, validateOnly)
	for n, i := range at {
		if results[i].Err = err; err == nil {
			results[i] = created[n]
		}
	}
	return results
}

// AutoCreate is Broker.AutoCreateTopic. Of concurrent requests, only the one that starts the creation is charged.
func (c Client) AutoCreate(name string) error {
	if !c.AutoCreation {
		return broker.ErrUnknownTopic
	}
	charge, err := c.Admit(meta.OpCreate, name)
	if err != nil {
		return err
	}
	return c.Broker.AutoCreateTopic(name, charge)
}

// AddPartitions is Broker.CreatePartitions with a result for each spec, in order.
func (c Client) AddPartitions(ctx context.Context, validateOnly bool, specs ...broker.PartitionsSpec) []error {
	results := make([]error, len(specs))
	var admitted []broker.PartitionsSpec
	var at []int
	for i, spec := range specs {
		if spec.Admit, results[i] = c.Admit(meta.OpAlter, spec.Name); results[i] == nil {
			admitted, at = append(admitted, spec), append(at, i)
		}
	}
	if len(admitted) == 0 { // the broker would wait for other increases
		return results
	}
	added, err := c.Broker.CreatePartitions(ctx, admitted, validateOnly)
	for n, i := range at {
		if results[i] = err; err == nil {
			results[i] = added[n]
		}
	}
	return results
}

// Delete deletes topics by Name, or by ID if that is set, and fills in the outcomes. A topic's other identifier is
// filled in only if the client may delete it.
func (c Client) Delete(ctx context.Context, topics []broker.DeletedTopic) {
	var ids []meta.TopicID
	var at []int
	for i := range topics {
		if topics[i].Err = c.admitDeletion(&topics[i]); topics[i].Err == nil {
			ids, at = append(ids, topics[i].ID), append(at, i)
		}
	}
	deleted, err := c.Broker.DeleteTopics(ctx, ids)
	for n, i := range at {
		if topics[i].Err = err; err == nil {
			topics[i].Err = deleted[n].Err
		}
	}
}

// admitDeletion resolves the topic once, so that the topic that was authorized is the one that is deleted.
func (c Client) admitDeletion(t *broker.DeletedTopic) error {
	name, image := t.Name, c.Broker.Image()
	if !t.ID.IsZero() {
		topic, exists := image.TopicByID(t.ID)
		if !exists {
			return broker.ErrUnknownTopicID
		}
		name = topic.Name
	}
	charge, err := c.Admit(meta.OpDelete, name)
	topic, exists := image.Topic(name)
	if err != nil || !exists {
		return cmp.Or(err, fmt.Errorf("%w: %.249s", broker.ErrUnknownTopic, name))
	}
	switch t.Name, t.ID = name, topic.ID; {
	case !c.Deletion, c.Broker.Defaults().Inherited("delete.topic.enable") == "false":
		return ErrDeletionDisabled
	case topic.Internal: // the broker rejects it
		return nil
	}
	return charge(len(topic.Partitions))
}
