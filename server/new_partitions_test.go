package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// growingTopic is a topic with a consumer group that reads from the end (auto.offset.reset=latest).
type growingTopic struct {
	*testing.T
	server   *Server
	producer *kgo.Client
	group    []kgo.Opt
}

func newGrowingTopic(t *testing.T, options ...kgo.Opt) *growingTopic {
	config := testConfig(t, t.TempDir())
	config.Broker = map[string]string{"group.initial.rebalance.delay.ms": "20", "group.consumer.min.heartbeat.interval.ms": "100", "group.consumer.heartbeat.interval.ms": "100"}
	s := start(t, config)
	if _, err := kadm.NewClient(client(t, s)).CreateTopic(t.Context(), 2, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	return &growingTopic{T: t, server: s, producer: client(t, s, kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner())),
		group: append([]kgo.Opt{kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
			kgo.FetchMaxWait(50 * time.Millisecond), kgo.HeartbeatInterval(50 * time.Millisecond)}, options...)}
}

// join has a member join, and returns when it reads what is produced.
func (g *growingTopic) join() *kgo.Client {
	member := client(g.T, g.server, g.group...)
	reads, stop := context.WithCancel(g.Context())
	defer stop()
	go func() {
		for reads.Err() == nil {
			g.producer.ProduceSync(reads, &kgo.Record{Value: []byte("is anybody there?")})
		}
	}()
	for member.PollFetches(g.Context()).NumRecords() == 0 {
		if err := g.Context().Err(); err != nil {
			g.Fatal(err)
		}
	}
	return member
}

// grow adds two partitions and fills them at once, before any consumer can know of them.
func (g *growingTopic) grow() {
	g.Helper()
	admin := client(g.T, g.server, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if _, err := kadm.NewClient(admin).CreatePartitions(g.Context(), 2, "orders"); err != nil {
		g.Fatal(err)
	}
	for n := range 20 {
		record := &kgo.Record{Topic: "orders", Partition: int32(2 + n%2), Value: fmt.Append(nil, n)}
		if err := admin.ProduceSync(g.Context(), record).FirstErr(); err != nil {
			g.Fatal(err)
		}
	}
}

// readsAll fails unless a member reads all that grow has produced.
func (g *growingTopic) readsAll(member *kgo.Client) {
	g.Helper()
	ctx, cancel := context.WithTimeout(g.Context(), patience)
	defer cancel()
	seen := map[string]bool{}
	for len(seen) < 20 {
		fetches := member.PollFetches(ctx)
		if ctx.Err() != nil {
			g.Fatalf("of 20 records in new partitions %d are read", len(seen))
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Partition >= 2 {
				seen[string(r.Value)] = true
			}
		})
	}
}

// endsGrowth waits until the metadata do not remember the growth any more: its offsets are committed.
func (g *growingTopic) endsGrowth() {
	g.Helper()
	for len(g.server.broker.Image().Growths()) > 0 {
		if err := g.producer.Ping(g.Context()); err != nil { // lets others run
			g.Fatal(err)
		}
	}
}

// KAFKA-12261, with real clients: partitions are added under consumers that begin at the end, and what is written there before
// they notice is not lost to them.
func TestConsumersOfTheEndMissNothingInNewPartitions(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		t.Run(name+" group with a member", func(t *testing.T) {
			g := newGrowingTopic(t, options...)
			member := g.join()
			g.grow()
			member.ForceMetadataRefresh()
			g.readsAll(member)
			g.endsGrowth()
		})
		t.Run(name+" group that is away", func(t *testing.T) {
			g := newGrowingTopic(t, options...)
			member := g.join()
			if err := member.CommitUncommittedOffsets(t.Context()); err != nil {
				t.Fatal(err)
			}
			member.Close()
			g.grow()
			g.readsAll(client(t, g.server, g.group...))
		})
	}
}

// One request may bring each of thousands of groups thousands of offsets. What would burst the memory for groups is refused
// before anything is made, for nobody may go without his offset.
func TestPartitionsWhoseOffsetsHaveNoRoomAreRefused(t *testing.T) {
	t.Parallel()
	config := testConfig(t, t.TempDir())
	config.GroupsBytes = 8 << 10
	s := start(t, config)
	admin := kadm.NewClient(client(t, s))
	if _, err := admin.CreateTopics(t.Context(), 1, 1, nil, "orders", "unread"); err != nil {
		t.Fatal(err)
	}
	commitOffset(t, admin, "billing", "orders", 0, 0)
	for _, c := range []struct {
		topic string
		count int
		want  error
	}{{"orders", 200, kerr.PolicyViolation}, {"unread", 200, nil}, {"orders", 10, nil}} {
		answers, err := admin.UpdatePartitions(t.Context(), c.count, c.topic)
		if err != nil {
			t.Fatal(err)
		}
		if got := answers[c.topic]; !errors.Is(got.Err, c.want) || c.want != nil && !strings.Contains(got.ErrMessage, "ringlog.groups.bytes") {
			t.Errorf("%s with %d partitions: %v %q, want %v", c.topic, c.count, got.Err, got.ErrMessage, c.want)
		}
	}
	committed, err := admin.FetchOffsets(t.Context(), "billing")
	if err != nil || len(committed["orders"]) != 10 {
		t.Errorf("the group has %d offsets, want 10: %v", len(committed["orders"]), err)
	}
}

// Two requests at the same instant find the room for one of them: each would fit alone.
func TestPartitionsAddedTogetherShareTheRoom(t *testing.T) {
	t.Parallel()
	config := testConfig(t, t.TempDir())
	config.GroupsBytes = 8 << 10
	s := start(t, config)
	admin := kadm.NewClient(client(t, s))
	topics := []string{"orders", "bills"}
	if _, err := admin.CreateTopics(t.Context(), 1, 1, nil, topics...); err != nil {
		t.Fatal(err)
	}
	for _, topic := range topics {
		commitOffset(t, admin, "billing", topic, 0, 0)
	}
	refusals := make(chan error, len(topics))
	for _, topic := range topics {
		other := kadm.NewClient(client(t, s)) // a connection has one request in hand at a time
		if _, err := other.BrokerMetadata(t.Context()); err != nil {
			t.Fatal(err)
		}
		go func() {
			answers, err := other.UpdatePartitions(t.Context(), 75, topic)
			if err == nil {
				err = answers[topic].Err
			}
			refusals <- err
		}()
	}
	first, second := <-refusals, <-refusals
	if second == nil {
		first, second = second, first
	}
	if first != nil || !errors.Is(second, kerr.PolicyViolation) {
		t.Errorf("%v and %v, want one refused", first, second)
	}
}
