package broker_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/meta"
	"ringlog/test/kit/testenv"
)

var shardedPartitions = testenv.Volume[int32](12, 24)

// shardedEngine gives each shard a simulated disk of its own.
func shardedEngine(c *clusterRig, shards int) *engine.Engine {
	began := time.Now().Add(-time.Second)
	options := engine.Options{Tail: buffer.NewPool("tail", 32<<20), Cold: buffer.NewPool("cold", 32<<20), JournalBytes: engine.JournalBytesMin,
		Monotonic: func() time.Duration { return time.Since(began) }}
	for i := range shards {
		options.Disks = append(options.Disks, engine.DiskOptions{ID: engine.DiskID{byte(i + 1)},
			Open: func() (disk.Disk, error) { return crash.New(crash.Options{Blocking: true, InOrder: true}), nil }})
	}
	store, err := engine.New(options)
	c.check(err)
	c.Cleanup(func() {
		c.check(store.Close(context.Background()))
		_, _ = options.Tail.Close(), options.Cold.Close()
	})
	return store
}

// withShardedCluster is withCluster with many partitions of "orders", and these numbers of shards.
func withShardedCluster(t *testing.T, level meta.FeatureLevel, shards [3]int, test func(c *clusterRig)) {
	synctest.Test(t, func(t *testing.T) {
		c := formCluster(t)
		c.commit(meta.RaiseLevel{Level: level})
		defaults, err := meta.NewDefaults(map[string]string{"replica.lag.time.max.ms": "60000"})
		c.check(err)
		for i, count := range shards {
			c.startOn(int32(i+1), shardedEngine(c, count), defaults, nil)
		}
		t.Cleanup(c.heal)
		topic := meta.NewTopic{Name: "orders", ID: meta.TopicID{1}}
		for i := range byte(shardedPartitions) {
			topic.Replicas, topic.LogIDs = append(topic.Replicas, []int32{1, 2, 3}), append(topic.LogIDs, meta.LogID{1, i})
		}
		c.commit(meta.CreateTopics{Topics: []meta.NewTopic{topic}})
		pass(time.Second)
		test(c)
	})
}

func (c *clusterRig) produceToAll(leader int32, level broker.Acks) {
	c.Helper()
	for partition := range shardedPartitions {
		c.check(c.nodes[leader].send(plainRecord(), acks(level), func(p *broker.Produce) { p.Parts[0].Partition = partition }).result())
	}
}

func (c *clusterRig) expectEnds(leader int32, want int64) {
	c.Helper()
	n := c.nodes[leader]
	ctx := n.ShareConfirmation(c.Context())
	for partition := range shardedPartitions {
		if end, err := n.ListOffset(ctx, n.topic("orders"), partition, broker.LeaderEpochAny, -1); err != nil || end.Offset != want {
			c.Fatalf("partition %d ends at %d, want %d: %v", partition, end.Offset, want, err)
		}
	}
}

func TestBrokersReplicateWhateverTheirShards(t *testing.T) {
	for _, test := range []struct {
		level           meta.FeatureLevel
		shards, workers [3]int
	}{
		{meta.LevelMax, [3]int{8, 8, 8}, [3]int{8, 8, 8}},
		{meta.LevelMax, [3]int{3, 8, 1}, [3]int{3, 8, 1}},
		{meta.LevelFloor, [3]int{2, 3, 1}, [3]int{2, 3, 1}},
	} {
		t.Run(fmt.Sprint(test.level, test.shards), func(t *testing.T) {
			withShardedCluster(t, test.level, test.shards, func(c *clusterRig) {
				for i, want := range test.workers {
					if m := c.nodes[i+1].ReplicationMetrics(); m.Workers != int64(want) || m.Leaders+m.Followers != int64(shardedPartitions) {
						c.Errorf("broker %d: %+v", i+1, m)
					}
				}
				// Each worker may also keep the link that it opened before it knew the leader's number of workers.
				if w, links := test.workers, c.nodes[2].ReplicationLinks(); links < w[1] || links >= w[0]+2*w[1] || w[0] == w[1] && links != w[1] {
					c.Errorf("broker 2 has %d links", links)
				}
				began := time.Now()
				if c.produceToAll(1, broker.AcksAll); time.Since(began) >= 50*time.Millisecond {
					c.Errorf("an event waited for a timer: %v of simulated time", time.Since(began))
				}
				c.nodes[2].frames.shut()
				c.produceToAll(1, broker.AcksLeader)
				c.nodes[1].PrepareShutdown(c.Context()) // only broker 3 has everything
				c.heal()
				pass(time.Second)
				c.produceToAll(3, broker.AcksAll)
				c.expectEnds(3, 3)
			})
		})
	}
}

func TestEveryWorkerOfADeposedLeaderFailsToConfirm(t *testing.T) {
	withShardedCluster(t, meta.LevelMax, [3]int{4, 4, 4}, func(c *clusterRig) {
		n := c.nodes[1]
		c.expectEnds(1, 0)
		c.depose(n)
		ctx := n.ShareConfirmation(c.Context())
		for partition := range shardedPartitions {
			if _, err := n.ListOffset(ctx, n.topic("orders"), partition, broker.LeaderEpochAny, -1); err == nil {
				c.Errorf("partition %d was confirmed", partition)
			}
		}
	})
}

func TestARequestNeedsTwoRoundTripsForAllWorkers(t *testing.T) {
	withShardedCluster(t, meta.LevelMax, [3]int{4, 4, 4}, func(c *clusterRig) {
		n := c.nodes[1]
		ctx := n.ShareConfirmation(c.Context())
		for partition := range shardedPartitions {
			if synctest.Wait(); partition == 2 {
				n.frames.shut()
			}
			_, err := n.ListOffset(ctx, n.topic("orders"), partition, broker.LeaderEpochAny, -1)
			c.check(err)
		}
	})
}

func TestEveryWorkerResumesAfterAFailedHandover(t *testing.T) {
	withShardedCluster(t, meta.LevelMax, [3]int{4, 4, 4}, func(c *clusterRig) {
		var moves []broker.Move
		for partition := range shardedPartitions {
			moves = append(moves, broker.Move{PartitionName: broker.PartitionName{Topic: "orders", Partition: partition}, Replicas: []int32{2, 3}})
		}
		c.nodes[1].frames.shut()
		c.produceToAll(1, broker.AcksLeader)
		for _, err := range c.nodes[3].Reassign(c.Context(), moves, true) {
			c.expectError(err, meta.ErrIneligibleReplica)
		}
		c.produceToAll(1, broker.AcksLeader)
		c.heal()
		for _, err := range c.nodes[3].Reassign(c.Context(), moves, true) {
			c.check(err)
		}
		settle()
		c.expectEnds(2, 2)
	})
}

func TestAnUnconfirmedPartitionLeavesTimeForOtherWorkers(t *testing.T) {
	withShardedCluster(t, meta.LevelMax, [3]int{2, 2, 2}, func(c *clusterRig) {
		n := c.nodes[1]
		ctx := n.ShareConfirmation(c.Context())
		n.frames.shut()
		if _, err := n.ListOffset(ctx, n.topic("orders"), 0, broker.LeaderEpochAny, -1); err == nil {
			c.Fatal("it was confirmed without followers")
		}
		time.AfterFunc(100*time.Millisecond, n.frames.open)
		_, err := n.ListOffset(ctx, n.topic("orders"), 1, broker.LeaderEpochAny, -1)
		c.check(err)
	})
}
