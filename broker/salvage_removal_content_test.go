package broker_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"ringlog/engine/segment"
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
	for _, e := range n.Salvage().Entries {
		got += fmt.Sprintf("%s [%d,%d) accepted=%t", e.Reason, e.From, e.To, e.Accepted)
	}
	if left := n.Image().Tombstones(); got != want || len(left) > 0 {
		n.rig.Errorf("salvage is %q, want %q; tombstones %v, held %+v", got, want, left, n.Salvage().Held)
	}
}

func TestRefillKeepsOlderValuesThatTheLeaderLacks(t *testing.T) {
	for removed, want := range map[bool]string{false: "", true: "refill [0,1) accepted=true"} {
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
				var batches [][]byte
				for i := range int64(5) {
					batches = append(batches, follower.stored(i))
				}
				if differs {
					var b record.Builder
					b.Reset(record.BuilderOptions{BaseOffset: offset})
					b.Append(1, nil, []byte("the only copy"))
					other, err := b.Build()
					c.check(err)
					batches[offset] = other
				}
				record.Batch(batches[offset]).SetLeaderEpoch(6)
				follower.writeSegment(batches...)
				c.changeResponses("broker.range", func([]byte) ([]byte, error) { return nil, errors.New("no patch") })
				c.lose(0, 2) // a read from here would get the original batches from memory
				c.lose(offset, 2)
				if pass(time.Minute); follower.ordersLog() == old || len(follower.Image().Tombstones()) != 1 {
					c.Errorf("offset %d: the replaced log does not wait for the leader (differs %t, replaced %t): %+v", offset, differs, follower.ordersLog() != old, follower.Salvage())
				}
				c.responding.Store(nil)
				pass(time.Minute)
				follower.expectRefillSalvage(want)
			})
		}
	}
}
