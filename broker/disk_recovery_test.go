package broker_test

import (
	"testing"
	"testing/synctest"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

func TestDiskIsYieldedToTheMostCompleteReplica(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.acknowledgeWithout(2)
		c.nodes[1].YieldDisk(c.Context(), 0)
		settle()
		c.expectLeader(3)
		c.heal()
	})
}

func TestLateReportDoesNotTakeARecoveredDiskOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := formCluster(t)
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		c.start(1, nil)
		n := c.nodes[1]
		c.createTopic(n, "orders", 1)
		c.check(n.send(plainRecord()).result())
		serves := func() bool {
			return n.store.Disks()[0].Err == nil && !n.Image().Leaderless(&n.topic("orders").Partitions[0])
		}

		var report valve
		report.shut()
		c.nextOfflineReport.Store(&report)
		n.closeDisk()
		for c.nextOfflineReport.Load() != nil {
			pass(10 * time.Millisecond)
		}
		c.check(n.store.ReopenDisk(c.Context(), 0, engine.DiskOptions{}))
		restart, err := n.RecoverDisk(c.Context(), 0)
		c.check(err)
		admitted := make(chan error, 1)
		go func() { admitted <- n.AdmitDisk(c.Context(), 0, restart) }()
		settle()
		servedBefore := serves()
		report.open()
		c.check(<-admitted)
		settle() // it ends before the next periodic report
		if !serves() {
			c.Fatalf("the partition is offline after the report; it was served before the report: %t", servedBefore)
		}
		if servedBefore {
			c.Fatal("the partition was served while a report of its failure was in flight")
		}
		c.check(n.send(plainRecord()).result())
	})
}

// A listed log could lose an unclean election to a replica that is behind.
func TestShortDiskFailureIsNotReportedAfterwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := formCluster(t)
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		c.start(1, nil)
		n := c.nodes[1]
		c.createTopic(n, "orders", 1)
		c.check(n.send(plainRecord()).result())

		c.nextOfflineReport.Store(&valve{})
		n.closeDisk()
		c.check(n.store.ReopenDisk(c.Context(), 0, engine.DiskOptions{}))
		restart, err := n.RecoverDisk(c.Context(), 0)
		c.check(err)
		c.check(n.AdmitDisk(c.Context(), 0, restart))
		if c.nextOfflineReport.Load() == nil {
			c.Fatal("the logs were reported offline")
		}
	})
}
