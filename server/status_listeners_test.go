package server

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/frontend/kafka"
	"ringlog/meta"
)

// franz-go fails its buffered records if the first request on a connection meets the end of the stream.
func TestProducerOutlastsStatusListeners(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	config := testConfig(t, t.TempDir())
	first := start(t, config)
	other := testConfig(t, t.TempDir())
	other.EnsureDefaults()
	resolved, err := other.resolve()
	mustSucceed(t, err)
	resolved.authority.Image = meta.NewImage
	waiting := &Server{config: resolved}
	listeners, err := waiting.listenForStatus(ctx, meta.NewImage(), kafka.Options{Health: &waiting.metadata.wait})
	mustSucceed(t, err)
	defer closeStatusListeners(listeners)
	seed := listeners[0].Addr().String()

	var dials atomic.Int32
	producer := client(t, first, kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("orders"), kgo.RequestRetries(0),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == seed {
				dials.Add(1)
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}))
	mustSucceed(t, producer.ProduceSync(ctx, kgo.StringRecord("before")).FirstErr())
	config.KafkaAddr = first.Addr().String()
	stop(t, first)
	mustSucceed(t, producer.UpdateSeedBrokers(seed))

	result := make(chan error, 1)
	producer.Produce(ctx, kgo.StringRecord("after"), func(_ *kgo.Record, err error) { result <- err })
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for ; dials.Load() < 5 && len(result) == 0 && ctx.Err() == nil; <-poll.C {
		producer.ForceMetadataRefresh()
	}
	start(t, config)
	mustSucceed(t, <-result)
}
