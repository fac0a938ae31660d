package kafka

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A topic is deleted and made again under its consumer. The new one is another topic, whose offsets mean something else, and
// the consumer is told so, again and again, until it takes the new one up: franz-go does not do that by itself, with Apache
// Kafka 4.4 neither (the same client got the same answers from both). From then on it reads the new topic from its start.
func TestAConsumerOfATopicThatWasMadeAnewIsTold(t *testing.T) {
	h := startHouse(t)
	h.topic("orders", 1, nil)
	consumer := h.client(kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.KeepRetryableFetchErrors(),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.MetadataMinAge(10*time.Millisecond), kgo.MetadataMaxAge(50*time.Millisecond))
	h.produceAll(h.client(), &kgo.Record{Topic: "orders", Value: []byte("old")})
	h.consume(consumer, 1)

	if _, err := h.admin().DeleteTopics(h.context(), "orders"); err != nil {
		t.Fatal(err)
	}
	h.topic("orders", 1, nil)
	h.produceAll(h.client(), &kgo.Record{Topic: "orders", Value: []byte("new")})
	for told := false; !told; {
		fetches := consumer.PollFetches(h.context())
		if n := fetches.NumRecords(); n > 0 {
			t.Fatalf("%d records of the new topic came by the old one's position", n)
		}
		fetches.EachError(func(_ string, _ int32, err error) {
			told = told || errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.InconsistentTopicID)
			if !kerr.IsRetriable(err) {
				t.Fatal(err)
			}
		})
	}
	consumer.PurgeTopicsFromClient("orders")
	consumer.AddConsumeTopics("orders")
	for {
		fetches := consumer.PollFetches(h.context())
		if err := h.context().Err(); err != nil {
			t.Fatal(err)
		}
		if records := fetches.Records(); len(records) > 0 {
			if string(records[0].Value) != "new" || records[0].Offset != 0 {
				t.Errorf("it reads %q at offset %d", records[0].Value, records[0].Offset)
			}
			return
		}
	}
}
