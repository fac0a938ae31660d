package server

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Steady light load moves the event loop to the shard's thread. A fetch that compares epochs waits for the shard,
// so it must leave the loop first, also when the epoch comes from its fetch session.
func TestEpochComparisonDoesNotBlockAHostedLoop(t *testing.T) {
	t.Parallel()
	config := testConfig(t, t.TempDir())
	config.Shards = 1
	first := start(t, config)
	c := client(t, first)
	topic, err := kadm.NewClient(c).CreateTopic(t.Context(), 1, 1, nil, "orders")
	if err != nil {
		t.Fatal(err)
	}
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	stop(t, first) // only an earlier leader epoch is looked up on the shard
	c = client(t, start(t, config))
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.LastFetchedEpoch, partition.PartitionMaxBytes = 0, 1<<20
	request := kmsg.NewPtrFetchRequest()
	pace := time.Tick(2 * time.Millisecond)
	for i := range int32(300) {
		if request.SessionEpoch, request.Topics = i%2, nil; request.SessionEpoch == 0 {
			request.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		}
		response, err := request.RequestWith(t.Context(), c.SeedBrokers()[0])
		if err != nil || len(response.Topics) != 1 || len(response.Topics[0].Partitions[0].RecordBatches) == 0 {
			t.Fatalf("fetch %d: %+v, %v", i, response, err)
		}
		request.SessionID = response.SessionID
		<-pace
	}
}
