package broker_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/replication/repair"
)

func TestCompactedTopicAcceptsOnlyTheTrimOfItsCorruption(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.check(tieredRig{clusterRig: c}.alter("cleanup.policy=compact", "min.compaction.lag.ms=86400000"))
		settle()
		c.failCalls("broker.range")
		c.lose(3, 1)
		c.lose(1, 2)
		c.lose(4, 3)
		for _, offset := range []int64{1, 3, 5} { // before any range, between two, and after the leader's
			if _, err := c.nodes[1].DeleteRecords(c.Context(), c.nodes[1].topic("orders"), 0, offset); !errors.Is(err, broker.ErrRecordsKept) {
				c.Errorf("trim to %d: %v", offset, err)
			}
		}
	})
}

func TestTrimOfCorruptionSetsIntactRecordsAsideFirst(t *testing.T) {
	withSalvage(t, func(c *clusterRig) {
		c.elect("orders", 2)
		c.failCalls("broker.range")
		leader := c.nodes[2]
		c.lose(2, 2)
		_, err := leader.DeleteRecords(c.Context(), leader.topic("orders"), 0, 3)
		c.expectError(err, broker.ErrLogOffline) // broker 1 has the record and no salvage directory
		c.lose(2, 1)
		_, err = leader.DeleteRecords(c.Context(), leader.topic("orders"), 0, 3)
		c.check(err)
		leader.expectRefillSalvage("trim [0,3) accepted=true")
		c.nodes[3].expectRefillSalvage("trim [2,3) accepted=true")
	})
}

func TestGapSetsAsideWhatTheLeaderCanStillFind(t *testing.T) {
	withSalvage(t, func(c *clusterRig) {
		c.elect("orders", 2)
		leader := c.nodes[2]
		leader.writeSegment(leader.stored(0))
		c.lose(0, 1, 2, 3)
		_, err := leader.acceptGap(adminwire.GapRequest{})
		c.check(err)
		leader.expectRefillSalvage("trim [0,1) accepted=true")
	})
}

func TestRestoredRecordOfAGapIsSetAsideAndReplaced(t *testing.T) {
	withSalvage(t, func(c *clusterRig) {
		original := c.nodes[3].stored(2)
		c.loseAndAccept(2)
		c.nodes[3].overwrite(2, original)
		c.elect("orders", 2)
		pass(3 * time.Second)
		c.nodes[3].expectRefillSalvage("trim [2,3) accepted=true")
		c.expectStored(2, c.nodes[1].stored(2))
	})
}

func TestTrimSearchesAReplacedLog(t *testing.T) {
	withSalvage(t, func(c *clusterRig) {
		n := c.nodes[3]
		old := meta.LogID(n.ordersLog().ID())
		n.writeSegment(n.stored(0))
		n.stallRefill()
		query, err := json.Marshal(map[string]any{"Topic": [16]byte(n.topic("orders").ID), "Ranges": repair.Between(0, 1)})
		c.check(err)
		_, err = n.ServePeerCall(c.Context(), 1, "broker.trimmed", query)
		if entries := n.Repair().Report().Entries; err != nil || len(entries) != 1 || entries[0].Log != old {
			c.Errorf("entries %+v, %v", entries, err)
		}
	})
}

func TestGapFailsIfTheLeaderCannotSearchItsFiles(t *testing.T) {
	withSalvage(t, func(c *clusterRig) {
		c.elect("orders", 2)
		leader := c.nodes[2]
		directory := filepath.Join(leader.store.Disks()[0].Directory, leader.ordersLog().ID().String())
		c.check(os.Symlink(directory, directory))
		c.lose(2, 1, 2, 3)
		if _, err := leader.acceptGap(adminwire.GapRequest{}); err == nil || leader.stored(2) != nil {
			c.Errorf("the offset was given up, error %v", err)
		}
	})
}
