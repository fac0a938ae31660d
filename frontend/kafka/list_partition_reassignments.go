package kafka

// ListPartitionReassignments (key 46): version 0 (KIP-455).
//
// As in Kafka, a partition that is not being reassigned, or does not exist, is left out.

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/internal/adminwire"
)

// servesStatus reports whether Options.StatusOnly leaves an API available.
func servesStatus(key kmsg.Key) bool {
	return allowedBeforeAuthentication(key) || key == kmsg.ListPartitionReassignments
}

func listPartitionReassignments(ctx context.Context, c *call, request *kmsg.ListPartitionReassignmentsRequest, response *kmsg.ListPartitionReassignmentsResponse) {
	serveMirrorTag(ctx, c, &request.UnknownTags, &response.UnknownTags, false)
	request.UnknownTags.Each(func(tag uint32, _ []byte) {
		if health := c.session.protocol.health; tag == adminwire.HealthTag && health != nil {
			if encoded, err := health.MarshalJSON(); err == nil {
				response.UnknownTags.Set(tag, encoded)
			}
		}
	})
	if c.session.protocol.statusOnly {
		return
	}
	if !c.session.protocol.controllerEndpoint {
		serveResourcesTag(c, &request.UnknownTags, &response.UnknownTags)
		serveStallsTag(c, &request.UnknownTags, &response.UnknownTags)
	}
	wanted := make(map[broker.PartitionName]bool)
	for _, topic := range request.Topics {
		for _, number := range topic.Partitions {
			wanted[broker.PartitionName{Topic: topic.Topic, Partition: number}] = true
		}
	}
	for topic := range c.session.protocol.broker.Image().Topics() {
		listed := kmsg.ListPartitionReassignmentsResponseTopic{Topic: topic.Name}
		for _, p := range topic.Partitions {
			if p.Reassigning() && (request.Topics == nil || wanted[broker.PartitionName{Topic: topic.Name, Partition: p.ID}]) {
				listed.Partitions = append(listed.Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{
					Partition: p.ID, Replicas: p.Replicas, AddingReplicas: p.Adding(), RemovingReplicas: p.Removing(),
				})
			}
		}
		if len(listed.Partitions) > 0 {
			response.Topics = append(response.Topics, listed)
		}
	}
}
