package broker_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/meta"
)

func (q queueRig) reset(offset int64) error {
	_, err := q.heartbeat("m", group.LeaveEpoch)
	q.check(err)
	defer q.join("m", "orders")
	return q.nodes[2].AlterShareOffsets(q.Context(), &group.AlterShareOffsets{GroupID: queueID, Offsets: []group.ShareOffset{{Topic: q.orders.Topic, Offset: offset}}})
}

// fork leaves brokers 3 and 1 with offsets 0 and 1 in common. Broker 3 continues that epoch up to offset 5 and is cut
// off. Broker 1 leads, and has committed 2 and 3 in a later epoch.
func (q queueRig) fork() {
	q.setTopic("orders", "min.insync.replicas=1")
	q.setTopic(meta.OffsetsTopic, "min.insync.replicas=1")
	q.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{
		{Topic: q.nodes[2].topic(meta.OffsetsTopic).ID, Replicas: []int32{2}}, {Topic: q.orders.Topic, Replicas: []int32{1, 3}}}})
	q.elect("orders", 3)
	n := q.nodes[3]
	q.check(n.send(keyed("a", "b")).result())
	n.frames.shut()
	n.send(keyed("w", "x", "y", "z"))
	settle()
	q.elect("orders", 1)
	pass(time.Minute)
	q.join("m", "orders") // its session has expired
	q.produce("c", "d")
}

// copyEmptyLog leaves broker 1 leading with a new replica that starts at offset 4 and knows no epoch.
func (q queueRig) copyEmptyLog() {
	n := q.nodes[1]
	// As by retention. A user's deletion would also reach broker 3.
	log, _ := n.topic("orders").Partitions[0].Log(1)
	q.check(n.store.AdvanceStart(q.Context(), engine.LogID(log.ID), 4))
	for _, leader := range []int32{2, 1} {
		q.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: q.orders.Topic, Replicas: []int32{leader, 3}}}})
		pass(time.Minute)
	}
	q.join("m", "orders")
}

func (q queueRig) electFork() {
	q.fence(1)
	q.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: q.orders.Topic, Leader: 3, Unclean: true}}})
	q.heal()
}

func TestQueueSkipsNothingInALogThatDiverged(t *testing.T) {
	consume := func(q queueRig, first int64) {
		w := q.worker(1)
		w.expect(time.Second, fmt.Sprint(first, "-3#1"))
		w.ack(first, 3, share.Accept)
	}
	for name, c := range map[string]struct {
		level  meta.FeatureLevel
		before func(q queueRig)
		want   string
	}{
		"with the list of epochs": {meta.LevelMax, func(q queueRig) { consume(q, 0) }, "2-5#1"},
		"reset above the fork":    {meta.LevelFloor, func(q queueRig) { q.check(q.reset(4)) }, "0-5#1"},
		"reset without an epoch":  {meta.LevelFloor, func(q queueRig) { q.resetWithoutEpoch(4) }, "0-5#1"},
		"reset below the fork":    {meta.LevelMax, func(q queueRig) { consume(q, 0); q.check(q.reset(1)) }, "1-5#1"},
		"read on after a reset":   {meta.LevelMax, func(q queueRig) { q.check(q.reset(2)); consume(q, 2) }, "2-5#1"},
		"reset in an empty log":   {meta.LevelFloor, func(q queueRig) { q.copyEmptyLog(); q.check(q.reset(4)) }, "0-5#1"},
		"start in an empty log":   {meta.LevelFloor, func(q queueRig) { q.copyEmptyLog(); q.worker(1).expect(time.Second, "") }, "0-5#1"},
		"start at latest": {meta.LevelMax, func(q queueRig) {
			q.check(q.set("share.auto.offset.reset=latest"))
			q.worker(1).expect(time.Second, "")
		}, "0-5#1"},
	} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, nil, func(q queueRig) {
				q.commit(meta.RaiseLevel{Level: c.level})
				q.fork()
				c.before(q)
				q.electFork()
				q.worker(3).expect(time.Minute, c.want)
			})
		})
	}
}

func TestChosenPositionOutlastsFailovers(t *testing.T) {
	for _, level := range []meta.FeatureLevel{meta.LevelFloor, meta.LevelMax} {
		withQueue(t, []string{"share.auto.offset.reset=latest"}, func(q queueRig) {
			q.commit(meta.RaiseLevel{Level: level})
			q.produce("a", "b")
			q.elect("orders", 3) // writes nothing
			q.worker(3).expect(time.Second, "")
			q.elect("orders", 1)
			q.produce("c", "d")
			q.worker(1).expect(time.Second, "2-3#1")
			q.check(q.reset(3))
			q.elect("orders", 3)
			q.worker(3).expect(time.Second, "3-3#1")
			q.resetWithoutEpoch(2)
			q.elect("orders", 1)
			q.worker(1).expect(time.Second, "2-3#1")
		})
	}
}

func TestResetNeedsTheLeader(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.fork()
		q.fence(1)
		q.expectError(q.reset(4), broker.ErrCoordinatorUnavailable)
	})
}

func TestQueueComparesEpochsInTieredStorage(t *testing.T) {
	for name, diverged := range map[string]bool{"intact": false, "diverged": true} {
		t.Run(name, func(t *testing.T) {
			withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
				q := newQueue(c.clusterRig)
				lost := c.nodes[1].topic("orders").Partitions[0].LeaderEpoch + 1
				c.check(c.alter("segment.ms=1", "local.retention.bytes=0"))
				c.elect("orders", 3) // writes nothing
				c.elect("orders", 1)
				for range 2 {
					q.produce("later")
					pass(time.Second)
				}
				pass(30 * time.Second)
				c.expectLocalStarts([3]int64{6, 6, 6})
				want := "2-"
				if c.check(q.reset(2)); diverged {
					want = "0-"
					reset := &group.AlterShareOffsets{GroupID: queueID, Offsets: []group.ShareOffset{{Topic: q.orders.Topic, Offset: 2}}, Epochs: []int32{lost}}
					_, err := q.heartbeat("m", group.LeaveEpoch)
					c.check(err)
					_, err = broker.AskGroup[*group.ShareOffsetsChanged](c.Context(), c.nodes[2].Broker, queueID, reset)
					c.check(err)
				}
				if got := q.worker(1).fetch(time.Minute); len(got) < 2 || got[:2] != want {
					c.Errorf("fetched %q, want %s...", got, want)
				}
			})
		})
	}
}

// resetWithoutEpoch stores a position as release 6d14751 does.
func (q queueRig) resetWithoutEpoch(offset int64) {
	_, err := q.heartbeat("m", group.LeaveEpoch)
	q.check(err)
	reset := &group.AlterShareOffsets{GroupID: queueID, Offsets: []group.ShareOffset{{Topic: q.orders.Topic, Offset: offset}}}
	_, err = broker.AskGroup[*group.ShareOffsetsChanged](q.Context(), q.nodes[2].Broker, queueID, reset)
	q.check(err)
	q.join("m", "orders")
}

func TestKnownLossRewindsOnceAndKeepsLaterResets(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		q.fork()
		q.resetWithoutEpoch(4)
		q.electFork()
		n, w := q.nodes[3], q.worker(3)
		w.expect(time.Minute, "0-5#1")
		w.ack(0, 5, share.Accept)
		q.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: q.orders.Topic, Replicas: []int32{3, 2}}}})
		pass(time.Minute)
		q.join("m", "orders")
		q.elect("orders", 2)
		q.worker(2).expect(time.Second, "")
		q.elect("orders", 3)
		q.check(q.reset(4))
		q.worker(3).expect(time.Second, "4-5#1")

		_, err := n.DeleteRecords(q.Context(), n.topic("orders"), 0, broker.DeleteToHighWatermark)
		q.check(err)
		q.check(q.reset(6))
		q.check(n.send(keyed("a", "b")).result())
		q.worker(3).expect(time.Second, "6-7#1")
	})
}

func TestResetAheadOfAnEmptyLogOutlastsAnEarlierLoss(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		q.nodes[1].SetDiskAccepted(1)
		q.check(q.reset(2))
		q.produce("a", "b", "c")
		q.worker(1).expect(time.Second, "2-2#1")
	})
}

// recoverMetadata does what cluster recover on broker 1 does, and lets the others return. REQUIRES: no broker runs.
func (c *clusterRig) recoverMetadata() {
	image, err := meta.NewSurvivorHistory(1, c.image).Recover(meta.Recovery{Generation: [16]byte{1}})
	c.check(err)
	c.image = image
	c.registerBrokers()
}

func TestPositionWithoutAnEpochIsRewoundAfterARestore(t *testing.T) {
	for name, x := range map[string]struct {
		acceptedMillis int64
		recovered      bool
		want           string
	}{
		"no restore":      {want: "2-2#1"},
		"disk accept":     {acceptedMillis: 1, want: "0-2#1"},
		"cluster recover": {recovered: true, want: "0-2#1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := formCluster(t)
				if x.recovered {
					c.recoverMetadata()
				}
				c.startAll(nil)
				q := newQueue(c)
				q.nodes[1].SetDiskAccepted(x.acceptedMillis)
				q.produce("a", "b", "c")
				q.resetWithoutEpoch(2)
				q.worker(1).expect(time.Second, x.want)
				q.check(q.reset(1))
				q.worker(1).expect(time.Second, "1-2#1")
			})
		})
	}
}

func TestPositionWithoutAnEpochInARelaxedTopic(t *testing.T) {
	for name, x := range map[string]struct {
		firstEpoch []string
		position   int64
		want       string
	}{
		"within the first epoch": {[]string{"a", "b"}, 1, "1-3#1"},
		"after the first epoch":  {[]string{"a", "b"}, 3, "2-3#1"},
		"first epoch is empty":   {nil, 1, "0-1#1"},
	} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, nil, func(q queueRig) {
				q.setTopic("orders", "flush.messages=1000")
				for _, key := range x.firstEpoch {
					q.produce(key)
				}
				q.elect("orders", 3)
				q.elect("orders", 1)
				q.produce("c", "d")
				q.resetWithoutEpoch(x.position)
				q.worker(1).expect(time.Second, x.want)
				q.check(q.reset(int64(len(x.firstEpoch)) + 2))
				q.worker(1).expect(time.Second, "")
			})
		})
	}
}
