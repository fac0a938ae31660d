package broker_test

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/meta"
)

// blockingDisk blocks the thread of its shard while the valve is shut, as a frozen file system does.
type blockingDisk struct {
	disk.Disk
	valve *valve
}

func (d blockingDisk) Submit(op *disk.Operation) {
	_ = d.valve.wait(context.Background())
	d.Disk.Submit(op)
}

// hungRig is one broker with the topic "orders" on its first disk, and "hung" on the second, which the valve blocks.
type hungRig struct {
	*clusterRig
	node  *rigNode
	valve valve
}

func withHungDisk(t *testing.T, test func(r *hungRig)) {
	runtime.GC() // two collections empty the pool of fetches, whose timers belong to an earlier bubble
	runtime.GC()
	synctest.Test(t, func(t *testing.T) {
		r := &hungRig{clusterRig: &clusterRig{T: t, image: meta.NewImage()}}
		r.commit(meta.FormatCluster{ClusterID: "abcdefghijklmnopqrstuw"})
		r.commit(meta.RaiseLevel{Level: meta.LevelFloor})
		r.commit(meta.JoinCluster{ID: 1, PeerAddress: "peer:1", Voters: 1})
		r.commit(meta.StartBroker{ID: 1, Host: "host", Port: 1, MinISR: 1})
		tail, cold, began := buffer.NewPool("tail", 4<<20), buffer.NewPool("cold", 4<<20), time.Now().Add(-time.Second)
		options := engine.Options{Tail: tail, Cold: cold, JournalBytes: engine.JournalBytesMin, DiskTimeout: time.Hour,
			Monotonic: func() time.Duration { return time.Since(began) }}
		for i, valve := range []*valve{new(valve), &r.valve} {
			options.Disks = append(options.Disks, engine.DiskOptions{ID: engine.DiskID{byte(i + 1)}, Directory: fmt.Sprint("disk", i), Open: func() (disk.Disk, error) {
				return blockingDisk{crash.New(crash.Options{Blocking: true, InOrder: true}), valve}, nil
			}})
		}
		store, err := engine.New(options)
		r.check(err)
		t.Cleanup(func() {
			r.check(store.Close(context.Background()))
			if n := tail.InUseBytes() + cold.InUseBytes(); n != 0 {
				t.Errorf("%d bytes are still in use", n)
			}
			_, _ = tail.Close(), cold.Close()
		})
		defaults, err := meta.NewDefaults(map[string]string{"ringlog.remote.url": "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "5000", "ringlog.remote.cache.bytes": "16777216"})
		r.check(err)
		r.startOn(1, store, defaults, nil)
		t.Cleanup(r.valve.open)
		r.node = r.nodes[1]
		for index, name := range []string{"orders", "hung"} {
			store.Cordon(1-index, true)
			r.createTopic(r.node, name, 1)
			store.Cordon(1-index, false)
		}
		test(r)
	})
}

// block hangs the second disk in a write.
func (r *hungRig) block() {
	r.valve.shut()
	if !r.node.send(plainRecord(), func(p *broker.Produce) { p.Parts[0].Topic = r.node.topic("hung") }).waiting() {
		r.Fatal("the write has ended")
	}
}

func (r *hungRig) logOf(topic string) engine.LogID {
	log, _ := r.node.topic(topic).Partitions[0].Log(1)
	return engine.LogID(log.ID)
}

// startFetch reads partition 0 of the topics from offset 0, and waits for an hour.
func (r *hungRig) startFetch(topics ...string) (result func() []broker.FetchPart) {
	f, done := r.node.NewFetch(), make(chan struct{})
	f.BytesMin, f.BytesMax, f.Wait, f.Done = 1, 1<<20, time.Hour, func(*broker.Fetch) { close(done) }
	for _, name := range topics {
		part := f.Add()
		part.Topic, part.BytesMax = r.node.topic(name), 1<<20
	}
	f.Start(r.Context())
	return func() []broker.FetchPart {
		r.Helper()
		settle()
		select {
		case <-done:
		default:
			r.Fatalf("the fetch of %v has no response", topics)
		}
		f.Return(0, 0)
		defer f.Release()
		return append([]broker.FetchPart(nil), f.Parts...)
	}
}

func TestBlockedShardHoldsNoFetch(t *testing.T) {
	withHungDisk(t, func(r *hungRig) {
		r.check(r.node.send(plainRecord(), func(p *broker.Produce) { p.Parts[0].Topic = r.node.topic("hung") }).result())
		r.block()
		first := r.startFetch("hung", "orders")
		r.check(r.node.send(plainRecord()).result())
		inFlight, alone := r.startFetch("orders", "hung"), r.startFetch("hung")
		pass(engine.SlowAfter + 2*time.Second)
		r.expectError(first()[0].Err, broker.ErrLogOffline)
		r.expectError(alone()[0].Err, broker.ErrLogOffline)
		if good := inFlight()[0]; good.Err != nil || good.HighWatermark != 1 {
			r.Fatalf("the part on the good disk: %+v", good)
		}
		parts := r.startFetch("hung", "orders")()
		if r.expectError(parts[0].Err, broker.ErrLogOffline); parts[1].Bytes == 0 {
			r.Fatalf("the part on the good disk: %+v", parts[1])
		}
		r.valve.open()
		pass(2 * time.Second)
		for _, part := range r.startFetch("hung", "orders")() {
			if part.Bytes == 0 {
				r.Fatalf("after the thaw: %+v", part)
			}
		}
	})
}

func TestBlockedShardHoldsNoParkedFetch(t *testing.T) {
	withHungDisk(t, func(r *hungRig) {
		parked := r.startFetch("hung", "orders")
		r.block()
		pass(engine.SlowAfter + 2*time.Second)
		r.expectError(parked()[0].Err, broker.ErrLogOffline)
	})
}

func TestBlockedShardWithoutRecordsDelaysNoFetch(t *testing.T) {
	withHungDisk(t, func(r *hungRig) {
		parked := r.startFetch("hung", "orders")
		r.block()
		r.check(r.node.send(plainRecord()).result())
		if parts := parked(); parts[0].Err != nil || parts[1].Bytes == 0 {
			r.Fatalf("parts: %+v", parts)
		}
	})
}

func TestBlockedShardHoldsNoFetchFromTieredStorage(t *testing.T) {
	withHungDisk(t, func(r *hungRig) {
		r.check(tieredRig{clusterRig: r.clusterRig}.alter("remote.storage.enable=true", "segment.ms=1", "local.retention.bytes=0"))
		for range 2 {
			r.check(r.node.send(plainRecord()).result())
			settle()
		}
		if pass(30 * time.Second); r.node.LocalStart("orders") == 0 {
			r.Fatal("offset 0 is still local")
		}
		r.block()
		result := r.startFetch("orders", "hung")
		pass(engine.SlowAfter + 2*time.Second)
		parts := result()
		if r.expectError(parts[1].Err, broker.ErrLogOffline); parts[0].Err != nil || parts[0].Bytes == 0 {
			r.Fatalf("the part in tiered storage: %+v", parts[0])
		}
	})
}

func TestNewLogsAvoidADiskThatIsAboutToStall(t *testing.T) {
	withHungDisk(t, func(r *hungRig) {
		r.block()
		pass(time.Second)
		for _, name := range []string{"a", "b", "c"} {
			r.createTopic(r.node, name, 1)
			if index, _ := r.node.store.DiskOf(r.logOf(name)); index != 0 {
				r.Fatalf("%s is on the hung disk", name)
			}
		}
	})
}

func TestBlockedShardDelaysNoRemovalFromOtherDisks(t *testing.T) {
	withHungDisk(t, func(r *hungRig) {
		r.block()
		good, hung := r.logOf("orders"), r.logOf("hung")
		for _, name := range []string{"hung", "orders"} {
			r.commit(meta.DeleteTopics{IDs: []meta.TopicID{r.node.topic(name).ID}})
		}
		pass(engine.SlowAfter + 2*time.Second)
		if _, open := r.node.store.Log(good); open {
			r.Fatal("the log on the good disk is not removed")
		}
		r.valve.open()
		pass(time.Minute)
		if _, found := r.node.store.DiskOf(hung); found {
			r.Fatal("the log on the thawed disk is not removed")
		}
	})
}

func TestLogThatWaitsForAStalledDiskIsOffline(t *testing.T) {
	withHungDisk(t, func(r *hungRig) {
		r.node.store.Cordon(0, true)
		r.valve.shut()
		go r.node.CreateTopics(r.Context(), []broker.TopicSpec{{Name: "late", Partitions: 1, ReplicationFactor: 1}}, false)
		pass(2 * time.Second)
		r.expectPromptChange("late")
		pass(engine.SlowAfter)
		if n := r.node.OfflineLogs(); n != 1 {
			r.Fatalf("%d logs are offline", n)
		}
		late := r.logOf("late")
		r.commit(meta.DeleteTopics{IDs: []meta.TopicID{r.node.topic("late").ID}})
		r.valve.open()
		pass(time.Minute)
		if _, found := r.node.store.DiskOf(late); found {
			r.Fatal("the log has appeared after its removal")
		}
	})
}

// expectPromptChange alters a topic, and fails if the broker waits for its disk.
func (r *hungRig) expectPromptChange(topic string) {
	r.Helper()
	r.commit(meta.AlterConfigs{Resources: []meta.ConfigAlteration{{Scope: meta.ConfigOfTopic, Topic: r.node.topic(topic).ID,
		Changes: []meta.ConfigChange{{Name: "retention.ms", Value: "3600000"}}}}})
	if r.node.topic(topic).Config.RetentionMillis != 3600000 {
		r.Fatal("the change is not applied")
	}
}

func TestBlockedShardDelaysNoConfigurationChange(t *testing.T) {
	withHungDisk(t, func(r *hungRig) {
		r.block()
		r.expectPromptChange("hung")
	})
}

func TestLateLogIsServedOnceItsDiskResponds(t *testing.T) {
	withHungDisk(t, func(r *hungRig) {
		r.node.store.Cordon(0, true)
		r.valve.shut()
		go r.node.CreateTopics(r.Context(), []broker.TopicSpec{{Name: "late", Partitions: 1, ReplicationFactor: 1}}, false)
		pass(2 * time.Second)
		r.valve.open()
		settle()
		r.check(r.node.send(plainRecord(), func(p *broker.Produce) { p.Parts[0].Topic = r.node.topic("late") }).result())
	})
}
