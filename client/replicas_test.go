package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

// A consumer reads from the follower in its rack, then from the leader alone, which the follower replaces uncleanly.
func TestFollowerReadsAndUncleanElection(t *testing.T) {
	t.Parallel()
	cluster := ringlogtest.StartCluster(t, 3, "broker.rack=zone-{id}", "offsets.topic.num.partitions=1", "auto.leader.rebalance.enable=false")
	f := newFixture(t, cluster.Nodes[0].Kafka, client.Config{Brokers: []string{cluster.Nodes[0].Native}}, client.TopicConfig{
		Partitions: 1, ReplicationFactor: 2, Configs: map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"},
	})
	var replicas []int32
	for admin := kadm.NewClient(f.franz()); len(replicas) == 0; {
		topics, err := admin.ListTopics(f.ctx, f.topic)
		f.check(err)
		replicas = topics[f.topic].Partitions[0].Replicas
	}
	leader, follower := cluster.Nodes[replicas[0]-1], cluster.Nodes[replicas[1]-1]
	p, c := f.producer(client.ProducerConfig{}), f.consumer(client.ConsumerConfig{Rack: fmt.Sprint("zone-", follower.ID)})
	member := f.consumer(client.ConsumerConfig{Group: "g"})

	const recordBytes = 100_000
	shared := 0
	for fromFollower := false; !fromFollower; shared++ {
		r, before := f.numbered(shared), f.bytesFrom(follower.Native).Load()
		r.Value = make([]byte, recordBytes)
		f.check(p.ProduceAsync(f.ctx, r, nil))
		f.wantNumbers(f.read(c, 1), shared, shared+1)
		fromFollower = f.bytesFrom(follower.Native).Load()-before >= recordBytes
	}
	f.read(member, shared)
	f.check(f.CreateTopic(f.ctx, "strict", client.TopicConfig{Partitions: 3, ReplicationFactor: 3, Configs: map[string]string{"min.insync.replicas": "3"}}))
	f.check(f.CreateTopic(f.ctx, "single", client.TopicConfig{Partitions: 3, ReplicationFactor: 1}))
	f.check(cluster.AwaitInSync(f.ctx))

	f.check(follower.Stop())
	_, err := f.producer(client.ProducerConfig{Acks: client.AcksLeader}).Produce(f.ctx, client.Record{Topic: "strict"})
	f.check(err) // AcksAll would wait for the stopped node
	f.send(p, shared, shared+5)
	f.check(p.Flush(f.ctx))
	f.wantNumbers(f.read(c, 5), shared, shared+5)
	f.read(member, 5)
	f.check(member.Commit(f.ctx))
	f.check(member.Close(f.ctx))

	leader.Kill()
	f.check(follower.Start(f.ctx))
	f.send(p, 1000, 1008) // past the consumers' position, so that it is not out of range
	f.check(p.Flush(f.ctx))
	for _, c := range []*client.Consumer{c, f.consumer(client.ConsumerConfig{Group: "g"})} {
		records, err := c.Poll(f.ctx)
		lost, _ := errors.AsType[*client.DivergenceError](err)
		if want := (client.DivergenceError{Offset: int64(shared), Position: int64(shared + 5)}); !errors.Is(err, client.ErrDiverged) || *lost != want {
			t.Fatalf("got %d records and error %v, want %v", len(records), err, &want)
		}
		f.wantNumbers(f.read(c, 8), 1000, 1008)
	}
	startWithOfflinePartition(f, "single")
}

// The starts of the other partitions are committed while NewConsumer still waits for the offline one.
func startWithOfflinePartition(f *fixture, topic string) {
	ctx, cancel := context.WithCancel(f.ctx)
	var starting sync.WaitGroup
	defer starting.Wait()
	defer cancel()
	starting.Go(func() {
		c, err := f.NewConsumer(ctx, client.ConsumerConfig{Group: topic, Topics: []string{topic}, Start: client.Latest()})
		if err == nil {
			_ = c.Close(ctx)
		}
	})
	for offsets := []int64{}; !slices.Equal(offsets, []int64{-1, 0, 0}); <-time.After(10 * time.Millisecond) {
		var err error
		offsets, err = f.CommittedOffsets(f.ctx, topic, topic)
		f.check(err)
		slices.Sort(offsets)
	}
}
