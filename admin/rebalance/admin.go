package rebalance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/reqtimeout"
)

func responseError(code int16, message *string) error {
	if code != 0 && message != nil {
		return errors.New(*message)
	}
	return kerr.ErrorForCode(code)
}

// brokerOtherThan returns the controller, or another live broker if that is the one to avoid.
func (c *Cluster) brokerOtherThan(ctx context.Context, avoid int32) (*kgo.Broker, error) {
	metadata, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	id := metadata.ControllerID
	for _, b := range metadata.Brokers {
		if id == avoid {
			id = b.NodeID
		}
	}
	return c.client.Broker(int(id)), nil
}

type configChange = kmsg.IncrementalAlterConfigsRequestResource

// setConfig sets a value, or deletes the setting if the value is empty.
func setConfig(kind kmsg.ConfigResourceType, resource, name, value string) configChange {
	config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Op: kmsg.IncrementalAlterConfigOpDelete}
	if value != "" {
		config.Op, config.Value = kmsg.IncrementalAlterConfigOpSet, &value
	}
	return configChange{ResourceType: kind, ResourceName: resource, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{config}}
}

// alter goes through the controller, because a broker that it concerns may be down.
func (c *Cluster) alter(ctx context.Context, changes ...configChange) error {
	via, err := c.brokerOtherThan(ctx, -1)
	if err != nil {
		return err
	}
	response, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: changes}).RequestWith(ctx, via)
	if err != nil {
		return err
	}
	for _, r := range response.Resources {
		if r.ErrorCode != kerr.UnknownTopicOrPartition.Code { // deleted meanwhile
			err = cmp.Or(err, responseError(r.ErrorCode, r.ErrorMessage))
		}
	}
	return err
}

// Uncordon lets a broker take new replicas again.
func (c *Cluster) Uncordon(ctx context.Context, id int32) error {
	brokers, err := c.brokers(ctx)
	if err = cmp.Or(err, Goal{Evacuate: []int32{id}}.check(brokers, nil)); err != nil {
		return err
	}
	return c.cordon(ctx, id, false)
}

// IsDown reports whether a broker of the cluster is fenced or does not respond.
func (c *Cluster) IsDown(ctx context.Context, id int32) (bool, error) {
	brokers, err := c.brokers(ctx)
	return slices.ContainsFunc(brokers, func(b broker) bool { return b.ID == id && b.Down }), err
}

// Decommission cordons a broker, executes the plan that evacuates it, and removes it from the cluster.
func (c *Cluster) Decommission(ctx context.Context, id int32, plan *Plan, progress func(*Plan)) (err error) {
	if err := c.cordon(ctx, id, true); err != nil {
		return fmt.Errorf("cordoning broker %d: %w", id, err)
	}
	for more := true; more; more = len(plan.Moves) > 0 { // topics may have been created before the cordon
		if err := c.Execute(ctx, plan, progress); err != nil {
			return err
		}
		if plan, err = c.Plan(ctx, Goal{Evacuate: []int32{id}}, plan.Throttle); err != nil {
			return err
		}
	}
	return c.unregister(ctx, id)
}

// unregisterAttempts lets a broker take minutes to remove its former replicas. Each request waits some seconds for that.
const unregisterAttempts = 30

func (c *Cluster) unregister(ctx context.Context, id int32) error {
	via, err := c.brokerOtherThan(ctx, id)
	if err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		response, err := (&kmsg.UnregisterBrokerRequest{BrokerID: id}).RequestWith(ctx, via)
		if err != nil {
			return err
		}
		if response.ErrorCode != kerr.RequestTimedOut.Code || attempt == unregisterAttempts {
			return responseError(response.ErrorCode, response.ErrorMessage)
		}
	}
}

// Election is the outcome of a leader election.
type Election struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Elected   bool   `json:"elected"`
	// Message is why it failed, or what an unclean election may have lost.
	Message string `json:"message"`
}

// Elect runs the elections that are needed in the given topics, or in all.
func (c *Cluster) Elect(ctx context.Context, topics []string, unclean bool) ([]Election, error) {
	partitions, err := c.partitions(ctx)
	if err = cmp.Or(err, Goal{Topics: topics}.check(nil, partitions)); err != nil {
		return nil, err
	}
	request := kmsg.NewPtrElectLeadersRequest()
	request.TimeoutMillis = reqtimeout.Extend(c.client, request.TimeoutMillis)
	if unclean {
		request.ElectionType = 1
	}
	for _, p := range partitions {
		if slices.Contains(topics, p.Topic) {
			request.Topics = append(request.Topics, kmsg.ElectLeadersRequestTopic{Topic: p.Topic, Partitions: []int32{p.Partition}})
		}
	}
	response, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	elections := []Election{}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode != kerr.ElectionNotNeeded.Code {
				elections = append(elections, Election{topic.Topic, p.Partition, p.ErrorCode == 0, *cmp.Or(p.ErrorMessage, new(""))})
			}
		}
	}
	return elections, kerr.ErrorForCode(response.ErrorCode)
}
