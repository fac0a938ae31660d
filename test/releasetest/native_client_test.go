package releasetest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

// Transactions, a Linger and concurrent callers of Produce send ProduceMany, which 0.8.0 rejects. Releases up to 0.9.0
// also reject Progress and CreateTopicV2.
func TestNativeClientAgainstOlderBrokers(t *testing.T) {
	t.Parallel()
	for _, release := range releases[slices.Index(releases, firstAtLevel5):] {
		t.Run(release, func(t *testing.T) { testNativeClientAgainst(t, releasedBinary(t, release)) })
	}
}

func testNativeClientAgainst(t *testing.T, binary string) {
	_, address := ringlogtest.StartNative(t, ringlogtest.Options{Binary: binary, Flags: []string{"--set", "transaction.state.log.num.partitions=1"}})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c, err := client.Dial(ctx, client.Config{Brokers: []string{address}, RetryTimeout: 2 * time.Minute})
	must(t, err)
	defer c.Close()
	const keys, rounds = 16, 20
	for topic, config := range map[string]client.ProducerConfig{"waiting": {}, "linger": {Linger: time.Millisecond}, "transaction": {TransactionalID: "x"}} {
		must(t, c.CreateTopic(ctx, topic, client.TopicConfig{Partitions: 4}))
		p, err := c.NewProducer(ctx, config)
		must(t, err)
		var callers sync.WaitGroup
		errs := make([]error, keys)
		for key := range keys {
			callers.Go(func() {
				for n := 0; n < rounds && errs[key] == nil; n++ {
					r := client.Record{Topic: topic, Key: []byte{byte(key)}, Value: []byte{byte(n)}}
					if topic == "waiting" {
						_, errs[key] = p.Produce(ctx, r)
					} else {
						errs[key] = p.ProduceAsync(ctx, r, nil)
					}
				}
			})
		}
		callers.Wait()
		must(t, errors.Join(errs...))
		if config.TransactionalID != "" {
			must(t, p.CommitTransaction(ctx))
		}
		must(t, p.Close(ctx))

		consumer, err := c.NewConsumer(ctx, client.ConsumerConfig{Topics: []string{topic}})
		must(t, err)
		var next [keys]byte
		for read := 0; read < keys*rounds; {
			records, err := consumer.Poll(ctx)
			must(t, err)
			for _, r := range records {
				if r.Value[0] != next[r.Key[0]] {
					t.Fatalf("%s: key %d has value %d, want %d", topic, r.Key[0], r.Value[0], next[r.Key[0]])
				}
				next[r.Key[0]]++
			}
			read += len(records)
		}
		must(t, consumer.Close(ctx))
	}
}

func TestNativeClientRejectsProtocolVersion1(t *testing.T) {
	t.Parallel()
	_, address := ringlogtest.StartNative(t, ringlogtest.Options{Binary: releasedBinary(t, firstClustered)})
	_, err := client.Dial(t.Context(), client.Config{Brokers: []string{address}})
	if !errors.Is(err, client.ErrUnsupported) || !strings.Contains(err.Error(), "upgrade the broker to Ringlog 0.8.0 or later") {
		t.Errorf("got error %v", err)
	}
}
