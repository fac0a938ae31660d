package releasetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

// Transactions, a Linger and concurrent callers of Produce send ProduceMany, which these releases reject.
func TestProduceManyAgainstOlderBrokers(t *testing.T) {
	t.Parallel()
	_, address := ringlogtest.StartNative(t, ringlogtest.Options{Binary: releasedBinary(t, previous), Flags: []string{"--set", "transaction.state.log.num.partitions=1"}})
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

// The rolling upgrade runs this tree's client against brokers of version 2.
func TestNativeClientAgainstProtocolVersion1(t *testing.T) {
	t.Parallel()
	_, address := ringlogtest.StartNative(t, ringlogtest.Options{Binary: releasedBinary(t, firstClustered), Flags: []string{"--set", "offsets.topic.num.partitions=1"}})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c, err := client.Dial(ctx, client.Config{Brokers: []string{address}, RetryTimeout: 2 * time.Minute})
	must(t, err)
	defer c.Close()
	wantUnsupported := func(setting string, err error) {
		t.Helper()
		if !errors.Is(err, client.ErrUnsupported) || !strings.Contains(err.Error(), setting) {
			t.Errorf("%s: got error %v", setting, err)
		}
	}
	produce := func(acks client.Acks, value string) error {
		p, err := c.NewProducer(ctx, client.ProducerConfig{Acks: acks, AutoCreateTopics: true})
		must(t, err)
		_, err = p.Produce(ctx, client.Record{Topic: "orders", Value: []byte(value)})
		must(t, p.Close(ctx))
		return err
	}
	consume := func(config client.ConsumerConfig) *client.Consumer {
		config.Topics, config.MaxPollRecords = []string{"orders"}, 1
		consumer, err := c.NewConsumer(ctx, config)
		must(t, err)
		return consumer
	}
	var read []string
	readOne := func(consumer *client.Consumer) {
		records, err := consumer.Poll(ctx)
		must(t, err)
		read = append(read, string(records[0].Value))
	}

	for i := range 100 { // so many that the client would ask for changes only
		if _, err := c.DescribeTopic(ctx, fmt.Sprint("missing-", i)); !errors.Is(err, client.ErrUnknownTopic) {
			t.Fatal(err)
		}
	}
	must(t, produce(client.AcksAll, "all"))
	wantUnsupported("AcksNone", produce(client.AcksNone, "none"))
	must(t, produce(client.AcksLeader, "leader"))
	for range 2 {
		member := consume(client.ConsumerConfig{Group: "g"})
		readOne(member)
		must(t, member.Commit(ctx))
		must(t, member.Close(ctx))
	}

	_, err = c.NewConsumer(ctx, client.ConsumerConfig{TopicPattern: "o.*"})
	wantUnsupported("TopicPattern", err)
	static := consume(client.ConsumerConfig{Group: "g", InstanceID: "a"})
	_, err = static.Poll(ctx)
	wantUnsupported("InstanceID", err)
	must(t, static.Close(ctx))
	near := consume(client.ConsumerConfig{Rack: "a"})
	_, err = near.Poll(ctx)
	wantUnsupported("Rack", err)
	readOne(near)
	must(t, near.Close(ctx))
	if want := []string{"all", "leader", "all"}; !slices.Equal(read, want) {
		t.Errorf("read %q, want %q", read, want)
	}
}
