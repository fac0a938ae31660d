package gateway

import (
	"context"
	"errors"
	"fmt"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/meta"
)

// Operator makes the changes of one console request. Unlike a frontend's session, it audits every change, creates no
// topic on demand and is exempt from request_percentage. Its errors are an *extension.Error.
type Operator struct {
	session *session
	g       *Gateway
	caller  *security.Caller
}

// Operator returns the operator for an authenticated caller.
func (g *Gateway) Operator(caller *security.Caller) *Operator {
	return &Operator{&session{g: g, security: caller.Session(), clientID: security.ConsoleClientID}, g, caller}
}

// do is the entry of every operation. op must check the ACLs before it looks up anything. After a timeout the error
// is still that of op, which has the cause and what was changed.
func (o *Operator) do(ctx context.Context, op func(context.Context) error) error {
	err := o.g.awaitCurrent(ctx)
	if err == nil {
		err = o.g.run(ctx, operationTimeout, op)
	}
	return public(context.WithoutCancel(ctx), err)
}

// authorize decides on a change and waits for its audit entry.
func (o *Operator) authorize(op meta.Operation, resource meta.ACLResource, name string) error {
	return o.caller.Explain(o.caller.AuthorizeChange(op, resource, name), op, resource, name)
}

// topic authorizes a change that needs op on a topic, and then looks the topic up.
func (o *Operator) topic(op meta.Operation, name string) (*broker.Topic, error) {
	if err := o.authorize(op, meta.ACLTopic, name); err != nil {
		return nil, err
	}
	return o.g.findTopic(name)
}

// CreateTopic returns the number of partitions of the new topic.
func (o *Operator) CreateTopic(ctx context.Context, spec broker.TopicSpec) (partitions int, err error) {
	err = o.do(ctx, func(ctx context.Context) error {
		created := o.session.mutations().Create(ctx, false, spec)[0]
		if created.Err == nil {
			partitions = len(created.Topic.Partitions)
		}
		return o.caller.Explain(created.Err, meta.OpCreate, meta.ACLTopic, spec.Name)
	})
	return partitions, err
}

// AlterTopic adds partitions up to count, unless that is 0, and changes settings. It returns the number of partitions.
// If either part is denied, invalid or over the quota, nothing is changed.
func (o *Operator) AlterTopic(ctx context.Context, name string, count int32, settings []meta.ConfigChange) (partitions int, err error) {
	client := o.session.mutations()
	grow := func(ctx context.Context) error {
		partitions = int(count)
		err := client.AddPartitions(ctx, false, broker.PartitionsSpec{Name: name, Count: count})[0]
		if errors.Is(err, meta.ErrMirrored) { // a conflict only for a write
			return fail(extension.ErrInvalid, "%v", err)
		}
		return o.caller.Explain(err, meta.OpAlter, meta.ACLTopic, name)
	}
	err = o.do(ctx, func(ctx context.Context) error {
		if len(settings) == 0 {
			return grow(ctx)
		}
		if _, err := client.Admit(meta.OpAlterConfigs, name); err != nil {
			return o.caller.Explain(err, meta.OpAlterConfigs, meta.ACLTopic, name)
		}
		topic, err := o.g.findTopic(name)
		if err != nil {
			return err
		}
		configure := func(validateOnly bool) error {
			results, err := o.g.Broker.AlterConfigs(ctx, []meta.ConfigAlteration{{Scope: meta.ConfigOfTopic, Topic: topic.ID, Changes: settings}}, validateOnly)
			if err != nil {
				return err
			}
			return results[0]
		}
		if partitions = len(topic.Partitions); count == 0 {
			return configure(false)
		}
		if err = configure(true); err == nil {
			err = grow(ctx)
		}
		if err != nil {
			return err
		}
		if err := configure(false); err != nil {
			return fmt.Errorf("the partitions were added, but changing the settings failed: %w", err)
		}
		return nil
	})
	return partitions, err
}

// DeleteTopic deletes a topic with its records.
func (o *Operator) DeleteTopic(ctx context.Context, name string) error {
	return o.do(ctx, func(ctx context.Context) error {
		topics := []broker.DeletedTopic{{Name: name}}
		o.session.mutations().Delete(ctx, topics)
		return o.caller.Explain(topics[0].Err, meta.OpDelete, meta.ACLTopic, name)
	})
}

// Produce appends one record to a partition, or to extension.AnyPartition.
func (o *Operator) Produce(ctx context.Context, name string, partition int32, r extension.Record) (at extension.Position, err error) {
	err = o.do(ctx, func(ctx context.Context) (err error) {
		topic, err := o.topic(meta.OpWrite, name)
		if err != nil {
			return err
		}
		if int(partition) >= len(topic.Partitions) {
			return fail(extension.ErrInvalid, "partition must be from 0 to %d", len(topic.Partitions)-1)
		}
		write := extension.Write{Partition: partition, Records: []extension.Record{r}}
		a := &appending{session: o.session}
		if err := a.add(topic, &write); err != nil {
			return err
		}
		a.store(ctx)
		if write.Err == nil {
			at = write.Stored[0]
		}
		return write.Err
	})
	return at, err
}
