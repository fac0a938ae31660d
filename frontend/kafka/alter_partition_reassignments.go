package kafka

// AlterPartitionReassignments (key 45): versions 0 and 1.
//
//	0    new replicas, or null to cancel (KIP-455)
//	1    the request can forbid changes of the replication factor (KIP-860)

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
)

func alterPartitionReassignments(ctx context.Context, c *call, request *kmsg.AlterPartitionAssignmentsRequest, response *kmsg.AlterPartitionAssignmentsResponse) {
	ctx, cancel := within(ctx, request.TimeoutMillis)
	defer cancel()
	var moves []broker.Move
	for _, topic := range request.Topics {
		for _, p := range topic.Partitions {
			moves = append(moves, broker.Move{PartitionName: broker.PartitionName{Topic: topic.Topic, Partition: p.Partition}, Replicas: p.Replicas})
		}
	}
	response.AllowReplicationFactorChange = request.Version == 0 || request.AllowReplicationFactorChange
	errs := c.session.protocol.broker.Reassign(ctx, moves, response.AllowReplicationFactorChange)
	for _, topic := range request.Topics {
		result := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: topic.Topic}
		for i, p := range topic.Partitions {
			code, text := c.answerTo(errs[i])
			result.Partitions = append(result.Partitions, kmsg.AlterPartitionAssignmentsResponseTopicPartition{Partition: p.Partition, ErrorCode: code, ErrorMessage: text})
		}
		response.Topics, errs = append(response.Topics, result), errs[len(topic.Partitions):]
	}
}
