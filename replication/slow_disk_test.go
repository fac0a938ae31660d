package replication

import (
	"testing"
	"time"
)

// quietTime is enough to judge a disk under a quiet load.
const quietTime = 30 * time.Second

// loadQuietly sends a record every 5 s, which is too little for pace.
func (r *paceRig) loadQuietly(d time.Duration) {
	for end := r.now + d; r.now < end; r.pass(5 * time.Second) {
		r.send()
	}
}

// isReadyWhileIdle is isReady without a load.
func (r *paceRig) isReadyWhileIdle(broker int32) bool {
	n := r.leader().node
	defer n.Yield(r.topic().ID, 0)()
	r.pass(pacePeriod)
	return n.Successor(r.topic().ID, r.partition(), []int32{broker}).Ready
}

func TestQuietLeaderOnASlowDiskHandsOverUntilItRecovers(t *testing.T) {
	r := newPaceRig(t, "2")
	r.leaderOnly = true
	r.setLatency(slowLatency, 1)
	r.loadQuietly(quietTime)
	r.expectLeader(2, 1, 2, 3) // it keeps up with this load
	r.expectSlow(2, 1)
	if r.isReadyWhileIdle(1) {
		t.Error("it may lead again on its slow disk")
	}
	r.setLatency(0, 1)
	r.loadQuietly(time.Second)
	r.expectSlow(2)
	if !r.isReadyWhileIdle(1) {
		t.Error("it may not lead on its recovered disk")
	}
	r.expectNoLoss()
}

func TestQuietLeaderStaysUnlessAllFollowersAreMuchFaster(t *testing.T) {
	for name, latencies := range map[string][2]time.Duration{
		"all are slow":       {slowLatency, slowLatency},
		"one is half as bad": {0, slowLatency / 2},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPaceRig(t, "2")
			r.leaderOnly = true
			r.setLatency(slowLatency, 1)
			r.setLatency(latencies[0], 2)
			r.setLatency(latencies[1], 3)
			r.loadQuietly(quietTime)
			r.expectLeader(1, 1, 2, 3)
			r.expectSlow(1)
		})
	}
}

func TestQuietLeaderStaysWhileFollowersMayNotReportTheirDisks(t *testing.T) {
	r := newPaceRigAt(t, "2", paceOnlyLevel)
	r.setLatency(slowLatency, 1)
	r.loadQuietly(quietTime)
	r.expectLeader(1, 1, 2, 3)
}

func TestEachBrokerGivesWayOnceIfSlownessFollowsTheLeadership(t *testing.T) {
	r := handOverQuietly(t)
	r.setLatency(0, 1)
	r.setLatency(slowLatency, 2)
	r.loadQuietly(quietTime)
	r.expectLeader(1, 1, 2, 3)
	r.setLatency(0, 2)
	r.setLatency(slowLatency, 1)
	r.loadQuietly(quietTime)
	r.expectLeader(1, 1, 2, 3)
	r.expectSlow(1, 1)

	team := r.hosts[1].node.team // as if another partition of that disk had just been handed over
	team.gaveWay[1] = gaveWay{r.epochOf(1), r.now}
	r.loadQuietly(time.Second)
	r.expectLeader(2, 1, 2, 3)
}

func TestLeaderStaysIfItsDiskRecoversJustAfterTheOthers(t *testing.T) {
	r := newPaceRig(t, "2")
	r.setLatency(slowLatency, 1, 2, 3)
	r.loadQuietly(quietTime)
	r.setLatency(0, 2, 3)
	r.loadQuietly(time.Second) // one record, and then no measurement for longer than latencyPersists
	r.setLatency(0, 1)
	r.loadQuietly(quietTime)
	r.expectLeader(1, 1, 2, 3)
}

// handOverQuietly leaves broker 2 as the leader, and broker 1 in the ISR with a slow disk.
func handOverQuietly(t *testing.T) *paceRig {
	r := newPaceRig(t, "2")
	r.leaderOnly = true
	r.setLatency(slowLatency, 1)
	r.loadQuietly(quietTime)
	r.expectLeader(2, 1, 2, 3)
	return r
}

func TestFormerLeaderDoesNotReturnJustBelowTheLimit(t *testing.T) {
	r := handOverQuietly(t)
	r.setLatency(testStallMax/4, 1) // a commit takes several operations
	r.loadQuietly(quietTime)
	if disk := r.hosts[1].node.partitions[0].latency(); disk.late || disk.value <= testStallMax/returnDivisor {
		t.Fatalf("the latency is %v, which is not just below the limit", disk.value)
	}
	if r.isReadyWhileIdle(1) {
		t.Error("it may lead again")
	}
}

func TestVerdictOnADiskEndsWhenTheSettingIsTurnedOff(t *testing.T) {
	r := handOverQuietly(t)
	r.expectSlow(2, 1)
	for _, h := range r.hosts[1:] {
		h.node.settings.StallMax = 0
	}
	r.pass(2 * sweepInterval)
	r.expectSlow(2)
}

func TestRemovedFollowerStaysOutWhileItsDiskIsSlow(t *testing.T) {
	const gap = probationMax + 4*time.Second
	r := newPaceRig(t, "2")
	r.setLatency(slowLatency, 3)
	r.loadQuietly(quietTime)
	epoch := r.partition().PartitionEpoch
	for range 2 {
		r.pass(gap)
		r.loadQuietly(time.Second)
	}
	if r.expectISR(1, 2); r.partition().PartitionEpoch != epoch {
		t.Error("it joins and leaves the ISR for each record")
	}
	r.setLatency(0, 3)
	r.loadQuietly(gap)
	r.expectISR(1, 2, 3)
}

func TestFollowerWithASlowDiskReturnsIfAnotherIsLost(t *testing.T) {
	r := newPaceRig(t, "2")
	r.setLatency(slowLatency, 3)
	r.loadQuietly(quietTime)
	r.expectISR(1, 2)
	r.cut(2)
	r.fence(2)
	r.pass(2 * probationMin)
	r.expectISR(1, 3)
}

func TestQuietLeaderStaysWhileAllDisksSlowDownAndRecover(t *testing.T) {
	r := newPaceRig(t, "2")
	r.loadQuietly(quietTime)
	for _, latency := range []time.Duration{slowLatency, 0, 2 * slowLatency} {
		r.setLatency(latency, 1, 2, 3)
		r.loadQuietly(quietTime)
		r.expectLeader(1, 1, 2, 3)
		r.expectSlow(1)
	}
}
