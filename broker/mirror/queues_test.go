package mirror

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestKafkaStateKeepsGapsAndPendingLettersUnfinished(t *testing.T) {
	const archiving = 3
	g := kafkaProgress(3, []kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch{
		{FirstOffset: 9, LastOffset: 9, DeliveryState: archiving, DeliveryCount: 1}, {FirstOffset: 10, LastOffset: 11, DeliveryState: kafkaArchived},
		{FirstOffset: 0, LastOffset: 1}, {FirstOffset: 2, LastOffset: 4, DeliveryCount: 2}, {FirstOffset: 7, LastOffset: 8, DeliveryState: kafkaAcknowledged},
	})
	if got := fmt.Sprint(g.Next, g.Unfinished); got != "12 [{3 4 2 0} {5 6 0 0} {9 9 1 0}]" {
		t.Error(got)
	}
}

func TestQueuesStopAtVerifiedEnds(t *testing.T) {
	chunks := capQueue(queueProgress{first: {Next: 12}, second: {Next: 3}}, nil, map[partitionName]int64{first: 10}, 5)
	if len(chunks) != 1 || len(chunks[0]) != 1 || chunks[0][0].Progress.Next != 10 {
		t.Errorf("%+v", chunks)
	}
}
