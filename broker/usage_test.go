package broker

import (
	"fmt"
	"testing"

	"ringlog/broker/internal/node"
	"ringlog/meta"
)

// Leaders change in every rolling restart. That must not look like rejected records.
func TestRequestsForAFormerLeaderAreNoErrors(t *testing.T) {
	topic := node.NewTopic(&meta.Topic{Partitions: make([]meta.Partition, 1)}, meta.TopicConfig{})
	topic.Logs()[0].Counters = new(node.PartitionCounters)
	for _, err := range []error{nil, ErrNotLeader, fmt.Errorf("append: %w", ErrReplicaNotLeader), ErrNotEnoughReplicas} {
		(&Produce{Parts: []ProducePart{{Topic: topic, Err: err}}}).countErrors()
		(&FetchPart{Topic: topic, Err: err}).countFetch()
	}
	if usage, _ := topic.Usage(0); usage.ProduceErrors != 1 || usage.FetchErrors != 1 {
		t.Errorf("%+v", usage)
	}
}
