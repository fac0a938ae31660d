package kafka

// CreatePartitions (key 37): versions 0 to 3.
//
//	0    partitions are added, placed by the cluster or by hand (KIP-195)
//	2    flexible
//	3    may be throttled (KIP-599)
//
// A topic is answered when the logs of its new partitions can be written. Partitions are
// never taken away: INVALID_PARTITIONS. A topic that comes twice is INVALID_REQUEST, answered
// once.

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/meta"
)

func createPartitions(ctx context.Context, c *call, asked *kmsg.CreatePartitionsRequest, answer *kmsg.CreatePartitionsResponse) {
	ctx, cancel := within(ctx, asked.TimeoutMillis)
	defer cancel()
	respond := func(name string, err error) {
		topic := kmsg.NewCreatePartitionsResponseTopic()
		topic.Topic = name
		topic.ErrorCode, topic.ErrorMessage = c.answerTo(err)
		answer.Topics = append(answer.Topics, topic)
	}
	client := c.mutations(3)
	specs := wellFormed(client, meta.OpAlter, asked.Topics, func(t *kmsg.CreatePartitionsRequestTopic) string { return t.Topic }, partitionsSpec, respond)
	for i, err := range client.AddPartitions(ctx, asked.ValidateOnly, specs...) {
		respond(specs[i].Name, err)
	}
}

// partitionsSpec is what the broker is asked for.
func partitionsSpec(asked *kmsg.CreatePartitionsRequestTopic) (broker.PartitionsSpec, error) {
	spec := broker.PartitionsSpec{Name: asked.Topic, Count: asked.Count}
	if asked.Assignment == nil {
		return spec, nil
	}
	spec.Replicas = make([][]int32, len(asked.Assignment))
	for n := range asked.Assignment {
		if len(asked.Assignment[n].Replicas) == 0 {
			return spec, fmt.Errorf("%w: the manual partition assignment includes a partition with an empty replica list", meta.ErrInvalidReplicaAssignment)
		}
		spec.Replicas[n] = asked.Assignment[n].Replicas
	}
	return spec, nil
}
