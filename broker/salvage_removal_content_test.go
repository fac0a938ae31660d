package broker_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/engine/segment"
	"ringlog/meta"
	"ringlog/record"
)

// withSalvage is withFiveRecords with a salvage directory on each follower.
func withSalvage(t *testing.T, test func(c *clusterRig)) {
	config := map[string]string{"ringlog.salvage.max.bytes": "1073741824"}
	withConfiguredCluster(t, map[int32]map[string]string{2: config, 3: config}, func(c *clusterRig) {
		c.writeFiveRecords()
		test(c)
	})
}

// writeSegment stores batches where salvage looks for those that the engine cannot read.
func (n *rigNode) writeSegment(batches ...[]byte) {
	directory := filepath.Join(n.store.Disks()[0].Directory, n.ordersLog().ID().String())
	n.rig.check(os.MkdirAll(directory, 0o755))
	n.rig.check(os.WriteFile(filepath.Join(directory, segment.FileName(0, segment.LogSuffix)), slices.Concat(batches...), 0o644))
}

func (n *rigNode) expectRefillSalvage(want string) {
	n.rig.Helper()
	got := ""
	for _, e := range n.Repair().Report().Entries {
		got += fmt.Sprintf("%s [%d,%d) accepted=%t", e.Reason, e.From, e.To, e.Accepted)
	}
	if left := n.Image().Tombstones(); got != want || len(left) > 0 {
		n.rig.Errorf("salvage is %q, want %q; tombstones %v, held %+v", got, want, left, n.Repair().Report().Held)
	}
}

func TestRefillKeepsOlderValuesThatTheLeaderLacks(t *testing.T) {
	for removed, want := range map[bool]string{false: "", true: "superseded [0,1) accepted=true"} {
		withSalvage(t, func(c *clusterRig) {
			c.loseMarker("ett")
			c.loseAndAccept(5)
			leader, follower, old := c.nodes[1], c.nodes[2], c.nodes[2].ordersLog()
			follower.writeSegment(follower.stored(0), follower.stored(1))
			if removed {
				var b record.Builder
				b.Reset(record.BuilderOptions{LeaderEpoch: record.Batch(leader.stored(0)).LeaderEpoch()})
				b.SetLastOffsetDelta(0)
				empty, err := b.Build()
				c.check(err)
				leader.overwrite(0, empty)
			}
			for _, n := range c.nodes[1:] {
				n.restoreInterrupted()
			}
			c.expectReportedLoss("5")
			if pass(time.Minute); follower.ordersLog() == old {
				c.Fatal("the follower was not refilled")
			}
			follower.expectRefillSalvage(want)
		})
	}
}

func TestRefillKeepsAnIntactBatchOfAnotherEpoch(t *testing.T) {
	for _, offset := range []int64{2, 4} {
		for differs, want := range map[bool]string{false: "", true: fmt.Sprintf("refill [%d,%d) accepted=false", offset, offset+1)} {
			withSalvage(t, func(c *clusterRig) {
				follower, old := c.nodes[2], c.nodes[2].ordersLog()
				follower.writeMislabeled(offset, 6, differs)
				c.changeResponses("broker.range", func([]byte) ([]byte, error) { return nil, errors.New("no patch") })
				c.lose(0, 2) // a read from here would get the original batches from memory
				c.lose(offset, 2)
				if pass(time.Minute); follower.ordersLog() == old || len(follower.Image().Tombstones()) != 1 {
					c.Errorf("offset %d: the replaced log does not wait for the leader (differs %t, replaced %t): %+v", offset, differs, follower.ordersLog() != old, follower.Repair().Report())
				}
				c.responding.Store(nil)
				pass(time.Minute)
				follower.expectRefillSalvage(want)
			})
		}
	}
}

// writeMislabeled writes the five batches, of which one gets another epoch, and other records if differs is set.
func (n *rigNode) writeMislabeled(offset int64, epoch int32, differs bool) {
	var batches [][]byte
	for i := range int64(5) {
		batches = append(batches, n.stored(i))
	}
	if differs {
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: offset})
		b.Append(1, nil, []byte("the only copy"))
		other, err := b.Build()
		n.rig.check(err)
		batches[offset] = other
	}
	record.Batch(batches[offset]).SetLeaderEpoch(epoch)
	n.writeSegment(batches...)
}

// reassignClosed removes the replica of broker 2 while it is stopped. One batch has an epoch in which the leader wrote nothing.
func (c *clusterRig) reassignClosed(offset int64, differs bool) {
	old := c.nodes[2]
	old.writeMislabeled(offset, record.Batch(old.stored(offset)).LeaderEpoch()+1, differs)
	c.elect("orders", 3)
	old.metadata.shut()
	old.Close()
	c.fence(2)
	c.reassignOrders(3, 1)
	store := simulatedEngineIn(c.T, old.store.Disks()[0].Directory)
	c.Cleanup(func() { c.check(store.Close(context.Background())) })
	c.startOn(2, store, old.Defaults(), nil)
	pass(time.Minute)
}

func TestReassignedClosedLogKeepsAnIntactBatchOfAnotherEpoch(t *testing.T) {
	for _, offset := range []int64{2, 4} {
		withSalvage(t, func(c *clusterRig) {
			c.reassignClosed(offset, true)
			c.nodes[2].expectRefillSalvage(fmt.Sprintf("removed-replica [%d,%d) accepted=false", offset, offset+1))
		})
	}
}

func TestSlowComparisonIsRepeatedAfterAPause(t *testing.T) {
	withSalvage(t, func(c *clusterRig) {
		var attempts atomic.Int32
		c.changeResponses("broker.range", func([]byte) ([]byte, error) {
			attempts.Add(1)
			<-time.After(8 * time.Second) // simulated time
			return nil, nil               // too short; the call would repeat after an error
		})
		if c.reassignClosed(2, false); attempts.Load() != 1 {
			c.Errorf("%d attempts, want 1", attempts.Load())
		}
		c.responding.Store(nil)
		pass(time.Minute)
		c.nodes[2].expectRefillSalvage("")
	})
}

func TestComparisonDelaysNoDeletion(t *testing.T) {
	withSalvage(t, func(c *clusterRig) {
		c.changeResponses("broker.range", func([]byte) ([]byte, error) { return nil, nil }) // too short, so the log stays
		c.reassignClosed(2, false)
		c.createTopic(c.nodes[1], "deleted", 2)
		comparing, release := make(chan struct{}, 100), make(chan struct{})
		defer close(release)
		c.changeResponses("broker.range", func(response []byte) ([]byte, error) {
			comparing <- struct{}{}
			<-release
			return response, nil
		})
		<-comparing
		c.commit(meta.DeleteTopics{IDs: []meta.TopicID{c.nodes[2].topic("deleted").ID}})
		if pass(time.Second); len(c.nodes[2].Image().Tombstones()) != 1 {
			c.Errorf("tombstones %v, want only that of orders", c.nodes[2].Image().Tombstones())
		}
	})
}
