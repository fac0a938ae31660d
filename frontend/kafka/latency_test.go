package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/brokertest"
	"ringlog/record"
)

// Each class begins where the one before ends, and none is wider than half of where it begins.
func TestLatencyClasses(t *testing.T) {
	for class := range latencyClasses - 1 {
		limit := LatencyLimit(class)
		if below, at := latencyClass(limit-1), latencyClass(limit); below != class || at != class+1 {
			t.Errorf("class %d ends at %v, but %v is in class %d and %v in %d", class, limit, limit-1, below, limit, at)
		}
		if class > 0 && limit-LatencyLimit(class-1) > LatencyLimit(class-1)/2 {
			t.Errorf("class %d is from %v to %v", class, LatencyLimit(class-1), limit)
		}
	}
	if got := latencyClass(time.Hour); got != latencyClasses-1 {
		t.Errorf("an hour is in class %d", got)
	}
}

// Every request that has a reply is counted once, under its own API.
func TestRequestsAreTimed(t *testing.T) {
	s := newScene(t, Options{})
	topic := brokertest.CreateTopic(t, s.broker, "orders", 1, nil)
	sent := batch(record.CodecNone, "a")
	const rounds = 3
	for range rounds {
		ask[*kmsg.ProduceResponse](s.client, produceRequest(13, "", topic.ID, sent))
		ask[*kmsg.FetchResponse](s.client, fetchRequest(18, "", topic.ID, 0))
		ask[*kmsg.MetadataResponse](s.client, kmsg.NewPtrMetadataRequest())
	}
	s.client.Pending() // waits until the last reply was given back
	s.protocol.Metrics().ByAPI(func(name string, requests, _ int64, took Latencies) {
		timed := int64(0)
		for _, count := range took.Classes {
			timed += count
		}
		if timed != requests || (timed > 0) != (took.Sum > 0) {
			t.Errorf("%s: %d requests, %d of them timed, %v together", name, requests, timed, took.Sum)
		}
		if name == "Fetch" && requests != rounds {
			t.Errorf("%d fetches, want %d", requests, rounds)
		}
	})
}
