package broker_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/engine"
	"ringlog/meta"
)

func TestBulkCreationDoesNotHoldBackTheImage(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		const partitions = 600
		var unpublished, backlog atomic.Int64
		c.opening.Store(new(func(n *rigNode, label string) {
			topic, err := n.Topic([]byte("wide"))
			if err != nil {
				unpublished.Add(1)
			} else if label == "wide-599" {
				backlog.Store(int64(n.Backlog().Logs))
				if _, err := n.MirrorLog(topic.ID, 599, 0); !errors.Is(err, broker.ErrNotLeader) {
					c.Errorf("a deferred partition responds with %v", err)
				}
			}
		}))
		n := c.nodes[1]
		spec := broker.TopicSpec{Name: "wide", Partitions: -1, ReplicationFactor: -1, Replicas: slices.Repeat([][]int32{{1}}, partitions)}
		created, err := n.CreateTopics(c.Context(), []broker.TopicSpec{spec}, false)
		c.check(errors.Join(err, created[0].Err))
		if unpublished.Load() != 256 || backlog.Load() != partitions-2*256 {
			c.Errorf("%d logs were created before the image was published, and the last batch began with a backlog of %d", unpublished.Load(), backlog.Load())
		}
		for partition := range int32(partitions) {
			_, err := n.Tiers().LogStatus(c.Context(), n.topic("wide"), partition)
			c.check(err)
		}
		if settle(); n.Backlog() != (broker.Backlog{}) || n.OfflineLogs() > 0 {
			c.Errorf("backlog %+v, %d offline logs", n.Backlog(), n.OfflineLogs())
		}
	})
}

func TestCreationFailsWhileAReplicaLacksItsLog(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		n := c.nodes[1]
		c.nodes[3].metadata.shut()
		ctx, cancel := context.WithTimeout(c.Context(), 2*time.Minute)
		defer cancel()
		created, err := n.CreateTopics(ctx, []broker.TopicSpec{
			{Name: "slow", Partitions: -1, ReplicationFactor: -1, Replicas: [][]int32{{1, 2, 3}}},
			{Name: "quick", Partitions: -1, ReplicationFactor: -1, Replicas: [][]int32{{1, 2}}},
		}, false)
		c.check(errors.Join(err, created[1].Err))
		c.expectError(created[0].Err, context.DeadlineExceeded)
		if isr := n.topic("slow").Partitions[0].ISR; len(isr) != 3 {
			c.Errorf("the ISR of the empty partition is %v", isr)
		}
		grown, err := n.CreatePartitions(c.Context(), []broker.PartitionsSpec{{Name: "orders", Count: 2}}, false)
		c.check(err)
		c.expectError(grown[0], context.DeadlineExceeded)
	})
}

// slowDeletion is an engine whose deletions wait until release is closed.
type slowDeletion struct {
	*brokertest.Engine
	release chan struct{}
}

func (e slowDeletion) Delete(ctx context.Context, id engine.LogID) error {
	select {
	case <-e.release:
		return e.Engine.Delete(ctx, id)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestDeletionDoesNotDelayCreation(t *testing.T) {
	store := slowDeletion{brokertest.NewEngine(), make(chan struct{})}
	b, _ := brokertest.Start(t, store, brokertest.Options{})
	old := brokertest.CreateTopic(t, b, "orders", 1500, nil)
	if deleted, err := b.DeleteTopics(t.Context(), []meta.TopicID{old.ID}); err != nil || deleted[0].Err != nil {
		t.Fatal(deleted, err)
	}
	brokertest.CreateTopic(t, b, "orders", 1, nil)
	if _, err := produce(t, b, "orders"); err != nil || len(b.Image().Tombstones()) != 1500 {
		t.Fatalf("with %d tombstones: %v", len(b.Image().Tombstones()), err)
	}
	close(store.release)
	eventually(t, "the tombstones are gone", func() bool { return len(b.Image().Tombstones()) == 0 })
}

func TestFailedRemovalReportIsRepeated(t *testing.T) {
	store, controller := slowDeletion{brokertest.NewEngine(), make(chan struct{})}, brokertest.NewController()
	log := make(logLines, 100)
	b, _ := brokertest.Start(t, store, brokertest.Options{Controller: controller, OfflineRetryInterval: time.Millisecond, Logger: slog.New(slog.NewTextHandler(log, nil))})
	if _, err := b.DeleteTopics(t.Context(), []meta.TopicID{brokertest.CreateTopic(t, b, "orders", 1, nil).ID}); err != nil {
		t.Fatal(err)
	}
	controller.Fail(errors.New("no quorum"))
	close(store.release)
	eventually(t, "the report has failed", func() bool { return len(log) > 0 && strings.Contains(<-log, "cannot report removed logs") })
	controller.Fail(nil)
	eventually(t, "the tombstone is gone", func() bool { return len(b.Image().Tombstones()) == 0 })
}

// slowCreation is an engine that creates no log before until.
type slowCreation struct {
	*brokertest.Engine
	until time.Time
}

func (e slowCreation) Create(ctx context.Context, spec engine.LogSpec) (*engine.Log, error) {
	<-time.After(time.Until(e.until)) // simulated time
	return e.Engine.Create(ctx, spec)
}

func TestCreationOnASlowDiskWaitsForEveryLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := brokertest.Start(t, slowCreation{brokertest.NewEngine(), time.Now().Add(4500 * time.Millisecond)}, brokertest.Options{})
		id := brokertest.CreateTopic(t, b, "wide", 2000, nil).ID
		for partition := int32(1999); partition >= 0; partition-- {
			if _, err := b.MirrorLog(id, partition, 0); errors.Is(err, broker.ErrNotLeader) {
				t.Fatalf("partition %d: %v", partition, err)
			}
		}
	})
}
