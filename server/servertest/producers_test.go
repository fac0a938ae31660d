package servertest_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/record"
	"ringlog/server/servertest"
)

// produceAs sends the first batch of a producer and returns its offset.
func produceAs(t *testing.T, client *kgo.Client, topic [16]byte, producer int64) int64 {
	var builder record.Builder
	builder.Reset(record.BuilderOptions{Idempotent: true, ProducerID: producer})
	builder.Append(time.Now().UnixMilli(), nil, nil)
	batch, err := builder.Build()
	check(t, err)
	request := kmsg.NewPtrProduceRequest()
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: "notes", TopicID: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	response, err := client.Broker(1).RetriableRequest(t.Context(), request)
	check(t, err)
	return response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
}

func TestRetryAfterManyProducersAndARestart(t *testing.T) {
	const producers = 22_000 // enough for a snapshot that is saved and restored off the shard
	c := servertest.Start(t, servertest.Options{})
	client, err := kgo.NewClient(kgo.SeedBrokers(c.KafkaAddrs()...))
	check(t, err)
	defer client.Close()
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "notes", NumPartitions: 1, ReplicationFactor: 1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "flush.messages", Value: new("1000000")}}}}
	created, err := create.RequestWith(t.Context(), client)
	check(t, err)
	expectOffsets := func(count int64) {
		for id := range count {
			if offset := produceAs(t, client, created.Topics[0].TopicID, id); offset != id {
				t.Fatalf("the batch of producer %d has offset %d", id, offset)
			}
		}
	}
	expectOffsets(producers)
	expectOffsets(3)
	c.Restart()
	expectOffsets(3)
}
