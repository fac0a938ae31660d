package broker_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/broker/tier"
	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/internal/base/limits"
	"ringlog/meta"
	"ringlog/test/kit/testenv"
)

// tieredRig has the offsets 0 to 3 of "orders" in a segment each. All but the last are in both tiers.
type tieredRig struct {
	*clusterRig
	dir string // has a mount point for each broker
}

func withTieredCluster(t *testing.T, level meta.FeatureLevel, test func(c tieredRig)) {
	dir, configs := t.TempDir(), map[int32]map[string]string{}
	for id := int32(1); id <= 3; id++ {
		configs[id] = map[string]string{"ringlog.remote.url": fmt.Sprint("file://", dir, "/", id), "remote.log.manager.task.interval.ms": "5000", "ringlog.remote.cache.bytes": "16777216"}
		tieredRig{&clusterRig{T: t}, dir}.mount(id, "shared")
	}
	withConfiguredCluster(t, configs, func(rig *clusterRig) {
		c := tieredRig{rig, dir}
		c.commit(meta.RaiseLevel{Level: level})
		c.check(c.alter("remote.storage.enable=true", "segment.ms=1"))
		for range 4 {
			c.check(c.nodes[1].send(plainRecord()).result())
			settle()
		}
		c.check(c.alter("segment.ms=604800000"))
		if pass(20 * time.Second); c.remote().End != 3 {
			c.Fatalf("%+v", c.nodes[1].Tiers().Status(c.Context(), "orders"))
		}
		test(c)
	})
}

func (c tieredRig) mount(id int32, store string) {
	link := filepath.Join(c.dir, fmt.Sprint(id))
	c.check(os.MkdirAll(filepath.Join(c.dir, store), 0o750))
	c.check(os.RemoveAll(link))
	c.check(os.Symlink(store, link))
}

func (c tieredRig) alter(configs ...string) error {
	a := meta.ConfigAlteration{Scope: meta.ConfigOfTopic, Topic: c.nodes[1].topic("orders").ID}
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		a.Changes = append(a.Changes, meta.ConfigChange{Name: name, Value: value})
	}
	return c.send(a, false)
}

func (c tieredRig) send(a meta.ConfigAlteration, validateOnly bool) error {
	results, err := c.nodes[1].AlterConfigs(c.Context(), []meta.ConfigAlteration{a}, validateOnly)
	c.check(err)
	return results[0]
}

func (c tieredRig) remote() meta.RemoteLog {
	return c.nodes[1].Image().RemoteLog(c.nodes[1].topic("orders").ID, 0)
}

func (c tieredRig) expectLocalStarts(want [3]int64) {
	c.Helper()
	var got [3]int64
	for i, n := range c.nodes[1:] {
		got[i] = n.LocalStart("orders")
	}
	if got != want {
		c.Fatalf("local starts %v, want %v", got, want)
	}
}

func (c tieredRig) expectOffset(timestamp, want int64) {
	c.Helper()
	if got, err := c.nodes[1].ListOffset(c.Context(), c.nodes[1].topic("orders"), 0, broker.LeaderEpochAny, timestamp); err != nil || got.Offset != want {
		c.Fatalf("ListOffset(%d) = %+v, %v; want %d", timestamp, got, err, want)
	}
}

func (c tieredRig) trim(offset int64) {
	_, err := c.nodes[1].DeleteRecords(c.Context(), c.nodes[1].topic("orders"), 0, offset)
	c.check(err)
}

func TestLeaderKeepsSegmentsWhileAFollowerHasAnotherStore(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		c.mount(3, "private")
		c.check(c.alter("local.retention.bytes=0"))
		pass(15 * time.Second)
		c.expectLocalStarts([3]int64{})
		if status := c.nodes[2].Tiers().Status(c.Context(), "orders")[0]; !strings.HasPrefix(fmt.Sprint(status.StoreMismatch), "[broker 3: store mismatch") {
			c.Fatalf("%+v", status)
		}
		c.trim(1)
		c.expectLocalStarts([3]int64{1, 1, 1})
		c.mount(3, "shared")
		pass(15 * time.Second)
		c.expectLocalStarts([3]int64{3, 3, 3})
	})
}

func TestLeaderKeepsSegmentsWhileAFollowerDoesNotRespond(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		c.mount(3, "private")
		c.nodes[3].calls.shut()
		c.check(c.alter("local.retention.bytes=0"))
		pass(30 * time.Second)
		c.expectLocalStarts([3]int64{})
	})
}

func TestRemoteReadsRespectLeadershipAndTheLogStart(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		c.check(c.alter("local.retention.bytes=0"))
		pass(10 * time.Second)
		c.expectLocalStarts([3]int64{3, 3, 3})
		c.trim(1)
		if got := c.nodes[1].fetch(1); got.Err != nil || got.offsets[0] != 1 || got.Start != 1 {
			c.Fatalf("%+v", got)
		}
		c.expectError(c.nodes[1].fetch(0).Err, broker.ErrOffsetOutOfRange)
		c.expectError(c.nodes[2].fetch(1, inRack("rack-2")).Err, broker.ErrNotLeader)
		c.expectOffset(broker.TimestampEarliest, 1)
		c.expectOffset(0, 1)

		c.mount(1, "private") // so that the leader cannot clear the remote log
		c.check(c.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true"))
		if start := c.nodes[1].Tiers().LogStart(c.nodes[1].topic("orders"), 0, 3); start != 3 {
			c.Fatalf("a disabled remote log is visible from offset %d", start)
		}
		if c.trim(2); c.remote().Start != 2 {
			c.Fatalf("deleted records would return with tiering: %+v", c.remote())
		}
	})
}

// openGap leaves a local log that starts at an offset, which the leader cannot tell from restored metadata before its next round.
func (c tieredRig) openGap(start int64) {
	c.check(c.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true"))
	pass(10 * time.Second)
	c.trim(start)
	c.check(c.alter("remote.storage.enable=true"))
	settle()
}

func TestConsumerBelowTheLocalLogWaitsUntilTheStoreIsChecked(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		c.openGap(2)
		if got := c.nodes[1].fetch(1); !errors.Is(got.Err, broker.ErrUnreadable) {
			c.Fatalf("before the check: %+v", got)
		}
		for _, timestamp := range []int64{broker.TimestampEarliest, broker.TimestampMax, 0} {
			_, err := c.nodes[1].ListOffset(c.Context(), c.nodes[1].topic("orders"), 0, broker.LeaderEpochAny, timestamp)
			c.expectError(err, broker.ErrUnreadable)
		}
		c.expectOffset(broker.TimestampLatest, 4)
		if got := c.nodes[1].fetch(3); got.Err != nil || got.Start != 0 {
			c.Fatalf("the local log before the check: %+v", got)
		}
		pass(10 * time.Second)
		if got := c.nodes[1].fetch(1); !errors.Is(got.Err, broker.ErrOffsetOutOfRange) {
			c.Fatalf("after the check: %+v", got)
		}
		c.expectOffset(broker.TimestampEarliest, 2)
	})
}

func TestQueueBelowTheLocalLogWaitsUntilTheStoreIsChecked(t *testing.T) {
	for _, loaded := range []bool{false, true} {
		withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
			q := newQueue(c.clusterRig)
			c.check(q.reset(1))
			w := q.worker(1)
			if loaded {
				w.Fetch(c.Context(), broker.ShareFetch{Partitions: []broker.SharePartition{q.orders}, RecordsMax: 1, BytesMax: 1, Wait: time.Second}).Release()
			}
			c.openGap(3)
			if got, row := w.fetch(time.Second), q.describe(); row.Start != 1 || row.Lost != 0 || !loaded && got != "" {
				c.Fatalf("loaded %t, before the check: fetched %q, %+v", loaded, got, row)
			}
			pass(time.Minute)
			if got, row := w.fetch(time.Second), q.describe(); row.Start != 3 || !strings.HasPrefix(got, "3-") {
				c.Fatalf("loaded %t, after the check: fetched %q, %+v", loaded, got, row)
			}
		})
	}
}

func TestRemoteReadsByTimestampSkipTrimmedRecordsOfABatch(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		c.check(c.nodes[1].send(batch(t, 1, 2)).result())
		c.check(c.alter("segment.ms=1", "local.retention.bytes=0"))
		pass(time.Second)
		c.check(c.nodes[1].send(plainRecord()).result())
		if pass(15 * time.Second); c.nodes[1].LocalStart("orders") < 6 {
			c.Fatalf("%+v", c.nodes[1].Tiers().Status(c.Context(), "orders"))
		}
		c.trim(5)
		c.expectOffset(0, 5)
	})
}

func TestRetentionKeepsLocalSegmentsDuringAnOutage(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		c.mount(1, "private")
		c.check(c.alter("retention.ms=1"))
		pass(6 * time.Minute)
		c.expectLocalStarts([3]int64{})
		created, err := c.nodes[1].CreateTopics(c.Context(), []broker.TopicSpec{
			{Name: "more", Partitions: 1, ReplicationFactor: 1, Configs: map[string]string{"remote.storage.enable": "true"}},
		}, false)
		c.check(err)
		c.expectError(created[0].Err, meta.ErrInvalidConfig)
	})
}

func TestTakeoverIsRequestedOnlyOnPurpose(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		take := func(value string, validateOnly bool) error {
			return c.send(meta.ConfigAlteration{Scope: meta.ConfigOfBroker, Broker: meta.EveryBroker,
				Changes: []meta.ConfigChange{{Name: tier.TakeoverConfig, Value: value}}}, validateOnly)
		}
		c.expectError(take("yes", true), meta.ErrInvalidConfig)
		time.AfterFunc(time.Second, func() { // ends a takeover that should not have begun
			if s := c.nodes[1].Image().RemoteStore(); s.Takeover != meta.NoTakeover {
				c.Error("a validation requested a takeover")
				_, _ = c.Propose(c.Context(), meta.ChangeRemoteStore{Store: meta.RemoteStore{Version: s.Version + 1}})
			}
		})
		c.check(take(tier.TakeAcceptingLoss, true))
		pass(2 * time.Second)
	})
}

func TestBrokerWithTieredTopicsNeedsAStoreToStart(t *testing.T) {
	controller := brokertest.NewController()
	// Not t.TempDir: a canceled probe of the store may still be writing during cleanup.
	store, err := os.MkdirTemp("", "ringlog-store-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(store)
	b, stop := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{Controller: controller, Configs: map[string]string{"ringlog.remote.url": "file://" + store}})
	brokertest.CreateTopic(t, b, "orders", 1, map[string]string{"remote.storage.enable": "true"})
	stop()
	defaults, _ := meta.NewDefaults(nil)
	b = broker.New(broker.Options{NodeID: brokertest.NodeID, Engine: brokertest.NewEngine(), Controller: controller, Defaults: defaults,
		NewReplica: func(string) engine.Replica { return replica.New(replica.Options{}) }})
	defer b.Close()
	if err := b.Start(t.Context(), controller.Image()); !strings.Contains(fmt.Sprint(err), "ringlog.remote.url is not set") {
		t.Error(err)
	}
}

func TestDeferredRemotePartitionsAreCounted(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.TierFetchPartitions, 1)
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		c.check(c.alter("local.retention.bytes=0"))
		pass(10 * time.Second)
		for _, parts := range []int{1, 8, 9} { // the first fetch fills the cache
			c.check(c.nodes[1].fetch(1, func(f *broker.Fetch) { f.Parts = slices.Repeat(f.Parts, parts) }).Err)
		}
	})
}
