package replication

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/meta"
)

// delayedDisk holds back each completion for its host's latency.
type delayedDisk struct {
	*crash.Disk
	now     *time.Duration
	latency *time.Duration
	held    []heldOperation
}

type heldOperation struct {
	op    *disk.Operation
	since time.Duration
}

func (d *delayedDisk) InFlight() int { return d.Disk.InFlight() + len(d.held) }

func (d *delayedDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	if *d.latency == 0 && len(d.held) == 0 {
		return d.Disk.Wait(finished, timeout)
	}
	completed, err := d.Disk.Wait(nil, timeout)
	for _, op := range completed {
		d.held = append(d.held, heldOperation{op, *d.now})
	}
	for len(d.held) > 0 && *d.now-d.held[0].since >= *d.latency {
		finished, d.held = append(finished, d.held[0].op), d.held[1:]
	}
	return finished, err
}

// paceRig puts a steady load on the leader.
type paceRig struct {
	*rig
	leaderOnly bool
	sent       []*produced
}

const (
	// slowLatency makes a replica late, and mildLatency only a suspect one.
	slowLatency, mildLatency = 400 * time.Millisecond, 80 * time.Millisecond
	// verdictTime is enough to find a slow replica.
	verdictTime = slowAfter + 3*pacePeriod
)

// paceOnlyLevel is the last level at which no verdict on a disk comes before that of pace.
var paceOnlyLevel = meta.FeatureDiskLatency.Level() - 1

func newPaceRig(t *testing.T, minISR string) *paceRig { return newPaceRigAt(t, minISR, meta.LevelMax) }

func newPaceRigAt(t *testing.T, minISR string, level meta.FeatureLevel) *paceRig {
	r := newStallRig(t, map[string]string{"min.insync.replicas": minISR})
	r.commit(meta.RaiseLevel{Level: level})
	return &paceRig{rig: r}
}

func (r *paceRig) send() {
	r.sent = append(r.sent, r.leader().submit(engine.Append{Batch: plain("k", fmt.Sprint(len(r.sent))), LeaderOnly: r.leaderOnly}))
}

func (r *paceRig) load(d time.Duration) {
	for end := r.now + d; r.now < end; r.pass(20 * time.Millisecond) {
		r.send()
	}
}

func (r *paceRig) setLatency(latency time.Duration, ids ...int32) {
	for _, id := range ids {
		r.hosts[id].latency = latency
	}
}

func (r *paceRig) expectSlow(reporter int32, want ...int32) {
	r.Helper()
	if got := r.hosts[reporter].node.SlowReplicas(); !slices.Equal(got, want) {
		r.Fatalf("broker %d reports %v as slow, want %v", reporter, got, want)
	}
}

// expectNoLoss lets all disks recover, and looks for every acknowledged record.
func (r *paceRig) expectNoLoss() {
	r.Helper()
	r.setLatency(0, 1, 2, 3)
	r.converge()
	stored := r.records(r.leader())
	for i, p := range r.sent {
		if p.done && p.Err == nil && !slices.Contains(stored, fmt.Sprint("k=", i)) {
			r.Fatalf("acknowledged record %d is lost", i)
		}
	}
}

// isReady reports whether the leader would hand over to a broker, as for a preferred election.
func (r *paceRig) isReady(broker int32) bool {
	n := r.leader().node
	defer n.Yield(r.topic().ID, 0)()
	r.load(2 * pacePeriod)
	return n.Successor(r.topic().ID, r.partition(), []int32{broker}).Ready
}

func TestSlowLeaderHandsOverAndReturnsWhenItsDiskRecovers(t *testing.T) {
	for _, c := range []struct {
		level      meta.FeatureLevel
		leaderOnly bool
	}{{paceOnlyLevel, false}, {paceOnlyLevel, true}, {meta.LevelMax, false}, {meta.LevelMax, true}} {
		r := newPaceRigAt(t, "2", c.level)
		r.leaderOnly = c.leaderOnly
		r.setLatency(2*slowLatency, 1)
		r.load(slowAfter)
		r.expectLeader(1, 1, 2, 3)
		r.load(verdictTime)
		r.expectLeader(2, 2, 3)
		r.expectSlow(1, 1)
		r.expectNoLoss()
		if r.expectSlow(1); !r.isReady(1) {
			t.Error("the former leader cannot lead again")
		}
	}
}

// loadUntilYield returns once the slow leader has decided to hand over.
func (r *paceRig) loadUntilYield() {
	r.leaderOnly = true
	r.setLatency(slowLatency, 1)
	r.until("the decision", func() bool {
		r.send()
		return r.hosts[1].node.partitions[0].leader.yield.slow
	})
}

func TestSlowLeaderWaitsUntilItsFollowersHaveAllAcknowledgedRecords(t *testing.T) {
	r := newPaceRig(t, "2")
	r.loadUntilYield()
	r.hosts[2].deaf = true
	r.pass(2 * slowLatency)
	r.expectLeader(1, 1, 2, 3)
	r.hosts[2].deaf = false
	r.expectNoLoss()
}

func TestSlowLeaderYieldsUntilItsProposalIsSettled(t *testing.T) {
	r := newPaceRig(t, "2")
	r.noQuorum = true
	r.loadUntilYield()
	r.load(pacePeriod)
	r.setLatency(0, 1)
	r.load(3 * pacePeriod)
	r.hosts[2].deaf = true
	r.load(testStallMax / 2)
	r.noQuorum = false
	r.turn()
	r.expectLeader(2, 2, 3)
	r.hosts[2].deaf = false
	r.expectNoLoss()
}

func TestSlowLeaderStaysIfTheISRCannotSpareIt(t *testing.T) {
	r := newPaceRig(t, "3")
	r.setLatency(slowLatency, 1)
	r.load(verdictTime)
	r.expectLeader(1, 1, 2, 3)
	r.expectSlow(1, 1)
	r.setLatency(0, 1)
	r.pass(3 * pacePeriod)
	r.expectSlow(1)
}

func TestSlowLeaderStaysIfAFollowerCannotLead(t *testing.T) {
	r := newPaceRig(t, "2")
	r.commit(meta.ReportUnreachable{Broker: 3, BrokerEpoch: r.epochOf(3), Peers: []int32{2}})
	r.setLatency(slowLatency, 1)
	r.load(verdictTime)
	r.expectLeader(1, 1, 2, 3)
}

func TestPausesOfTheLeadersDiskCauseNoHandover(t *testing.T) {
	r := newPaceRig(t, "2")
	for range 3 {
		r.setLatency(time.Hour, 1)
		r.load(4 * time.Second)
		r.setLatency(0, 1)
		r.load(2 * pacePeriod)
	}
	r.expectLeader(1, 1, 2, 3)
}

func TestOverloadOfAllReplicasCausesNoHandover(t *testing.T) {
	r := newPaceRig(t, "2")
	r.setLatency(slowLatency, 1, 2, 3)
	r.load(verdictTime)
	for latency := slowLatency; latency > 0; latency -= slowLatency / 8 { // the queue collects at the slowest disk
		r.setLatency(latency, 2, 3)
		r.load(pacePeriod)
	}
	r.load(verdictTime)
	r.expectLeader(1, 1, 2, 3)
	r.expectSlow(1)

	r.setLatency(0, 1, 2, 3) // a later congestion is judged afresh
	r.load(3 * pacePeriod)
	r.setLatency(slowLatency, 1)
	r.load(verdictTime)
	if r.partition().Leader != 2 {
		t.Errorf("broker %d leads", r.partition().Leader)
	}
}

func TestLeaderHandsOverWhenOnlyItsFollowersRecoverFromAnOverload(t *testing.T) {
	r := newPaceRig(t, "2")
	r.setLatency(2*time.Second, 1, 2, 3)
	r.load(verdictTime)
	r.setLatency(0, 2, 3)
	r.load(verdictTime + pacePeriod)
	r.expectLeader(2, 2, 3)
}

func TestMildlySlowFollowerStaysAndMayLead(t *testing.T) {
	r := newPaceRig(t, "2")
	r.setLatency(mildLatency, 3)
	r.load(verdictTime)
	if r.expectLeader(1, 1, 2, 3); !r.isReady(3) {
		t.Error("a distant follower cannot lead")
	}
}

func TestFormerLeaderThatIsStillSlowDoesNotLeadAgain(t *testing.T) {
	r := newPaceRig(t, "2")
	r.setLatency(slowLatency, 1)
	r.load(verdictTime)
	r.setLatency(mildLatency, 1)
	r.until("its return", func() bool { return len(r.partition().ISR) == 3 })
	if r.isReady(1) {
		t.Error("it may lead again")
	}
	r.load(verdictTime)
	r.expectLeader(2, 2, 3)
	epoch := r.partition().PartitionEpoch
	if r.load(probationMax + verdictTime); r.partition().PartitionEpoch != epoch {
		t.Error("it joins and leaves the ISR")
	}
}

// The follower stores something more often than the stall limit.
func TestSlowFollowerLeavesOnlyAnISRThatCanSpareIt(t *testing.T) {
	for minISR, want := range map[string][]int32{"2": {1, 2}, "3": {1, 2, 3}} {
		r := newPaceRig(t, minISR)
		r.setLatency(135*time.Millisecond, 3)
		r.load(slowAfter)
		r.expectISR(1, 2, 3)
		r.load(verdictTime)
		if r.expectISR(want...); len(want) == 3 {
			r.expectSlow(1, 3)
		}
		r.expectNoLoss()
	}
}

func TestSlowLeaderWaitsUntilItsShardYields(t *testing.T) {
	r := newPaceRig(t, "2")
	r.leaderOnly = true
	r.setLatency(slowLatency, 1)
	r.load(slowAfter)
	r.hosts[1].stalled = true // it could still acknowledge what the followers lack
	r.pass(verdictTime)
	r.expectLeader(1, 1, 2, 3)
	r.hosts[1].stalled = false
	r.expectNoLoss()
}

func TestOverloadIsForgottenOnlyIfTheBacklogClearsQuickly(t *testing.T) {
	const backlog = 4 * time.Second
	for drain, remembered := range map[time.Duration]bool{backlog / 2: false, backlog / 20: true} {
		var p pace
		for now, left := pacePeriod, backlog; left >= 0; now, left = now+pacePeriod, left-drain {
			p.total, p.count = left, 1
			p.endPeriod(now)
		}
		if (p.worst == backlog) != remembered {
			t.Errorf("after draining %v a period, the worst time is %v", drain, p.worst)
		}
	}
}

func TestMildlySlowLeaderHandsOverOnlyFromAStandingQueue(t *testing.T) {
	for name, c := range map[string]struct {
		alwaysSlow, sparse bool
		leader             int32
	}{
		"a queue":           {leader: 2},
		"its usual latency": {alwaysSlow: true, leader: 1},
		"mostly idle":       {sparse: true, leader: 1},
	} {
		r := newPaceRig(t, "2")
		r.load(pacePeriod) // gives the leader its baseline
		r.setLatency(mildLatency, 1)
		if c.sparse {
			r.setLatency(110*time.Millisecond, 1)
		}
		if c.alwaysSlow {
			r.hosts[1].node.partitions[0].leader.paces.own.unloaded = baseline{}
		}
		for end := r.now + verdictTime; r.now < end; r.pass(20 * time.Millisecond) {
			r.send()
			if c.sparse {
				r.pass(pacePeriod)
			}
		}
		if r.partition().Leader != c.leader {
			t.Errorf("%s: broker %d leads", name, r.partition().Leader)
		}
	}
}

func TestSlowLeaderIsReportedAfterAFailover(t *testing.T) {
	r := newPaceRig(t, "2")
	r.setLatency(2*slowLatency, 1)
	r.load(3 * pacePeriod)
	r.hosts[1].health.Stalled = true
	r.load(pacePeriod)
	r.expectLeader(2, 2, 3)
	r.expectSlow(1, 1)
}

func TestSlowLeaderLeavesTwoReplicasInTheISR(t *testing.T) {
	r := newPaceRig(t, "1")
	r.cut(3)
	r.load(pacePeriod)
	r.expectLeader(1, 1, 2)
	r.setLatency(slowLatency, 1)
	r.load(verdictTime)
	r.expectLeader(1, 1, 2)
	r.expectSlow(1, 1)
}

func TestSlowLeaderLeavesTwoRacksInTheISR(t *testing.T) {
	for racks, stays := range map[string]bool{"baa": true, "aab": false, "aaa": false} {
		t.Run(racks, func(t *testing.T) {
			r := &paceRig{rig: newRackRig(t, racks)}
			r.commit(meta.RaiseLevel{Level: meta.LevelMax})
			r.setLatency(slowLatency, 1)
			r.load(verdictTime)
			if p := r.partition(); (p.Leader == 1) != stays {
				t.Errorf("broker %d leads, with the ISR %v", p.Leader, p.ISR)
			}
		})
	}
}

func TestSecondHandoverWaitsForALimitedTime(t *testing.T) {
	for name, skipWait := range map[string]func(*leader){
		"the record expires": func(l *leader) {
			records := l.p.node.team.gaveWay
			records[1] = gaveWay{brokerEpoch: records[1].brokerEpoch, at: records[1].at - suspectRemovalTime}
		},
		"other partitions renew the record": func(l *leader) { l.paces.own.outpacedSince -= suspectRemovalTime },
	} {
		t.Run(name, func(t *testing.T) {
			r := newPaceRigAt(t, "2", paceOnlyLevel)
			r.setLatency(slowLatency, 1)
			r.load(verdictTime)
			r.expectLeader(2, 2, 3)
			r.setLatency(0, 1)
			r.until("its return", func() bool { return len(r.partition().ISR) == 3 })

			r.setLatency(slowLatency, 2)
			r.load(verdictTime)
			r.expectLeader(2, 1, 2, 3)
			r.expectSlow(2, 2)

			skipWait(r.hosts[2].node.partitions[0].leader)
			r.load(2 * pacePeriod)
			if r.partition().Leader == 2 {
				t.Error("the slow leader has not handed over")
			}
		})
	}
}

func TestLeaderWithAFailedLogHasNotGivenWay(t *testing.T) {
	report := func(r *paceRig, log meta.LogID, state meta.LogState) meta.Command {
		return meta.ReportLogs{Broker: 1, BrokerEpoch: r.epochOf(1), Logs: []meta.LogReport{{Topic: r.topic().ID, LogID: log, State: state}}}
	}
	for name, c := range map[string]struct {
		leave   func(*paceRig, meta.LogID) meta.Command
		gaveWay bool
	}{
		"replaced": {leave: func(r *paceRig, log meta.LogID) meta.Command { return report(r, log, meta.LogLost) }},
		"offline": {leave: func(r *paceRig, log meta.LogID) meta.Command {
			return meta.ReportOfflineLogs{Broker: 1, BrokerEpoch: r.epochOf(1), Logs: []meta.LogID{log}}
		}},
		"possibly slow": {leave: func(r *paceRig, log meta.LogID) meta.Command { return report(r, log, meta.LogUnwritable) }, gaveWay: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPaceRig(t, "2")
			log, _ := r.partition().Log(1)
			r.commit(c.leave(r, log.ID))
			r.expectLeader(2, 2, 3)
			r.turn()
			if got := r.hosts[2].node.gaveWayWithin(1, suspectRemovalTime); got != c.gaveWay {
				t.Errorf("gave way: %t, want %t", got, c.gaveWay)
			}
		})
	}
}

func TestOneShortSampleDoesNotMakeUsualLatencyAQueue(t *testing.T) {
	for short := range 2 * baselineSamples {
		var p pace
		var now time.Duration
		for end := range int64(2 * baselineSamples) {
			p.sample(now, end+1, end)
			if end != int64(short) {
				now += mildLatency
			}
			p.sample(now, end+1, end+1)
		}
		p.endPeriod(now)
		if !p.busy || p.queues() {
			t.Errorf("with sample %d short: busy %t, queues %t", short, p.busy, p.queues())
		}
	}
}

func TestSlowReplicaIsFoundAfterAnotherWasBrieflySlow(t *testing.T) {
	for name, test := range map[string]struct {
		level      meta.FeatureLevel
		slow, blip int32
		latency    time.Duration
		blipAfter  time.Duration
		wantISR    []int32
	}{
		"leader, by its pace":             {paceOnlyLevel, 1, 2, slowLatency, 4 * pacePeriod, []int32{2, 3}},
		"leader, by its disk":             {meta.LevelMax, 1, 2, slowLatency, 2 * pacePeriod, []int32{2, 3}},
		"leader, both at once":            {meta.LevelMax, 1, 2, slowLatency, 0, []int32{2, 3}},
		"follower, after the leader's":    {meta.LevelMax, 3, 1, 135 * time.Millisecond, 3 * pacePeriod, []int32{1, 2}},
		"follower, after the other one's": {meta.LevelMax, 3, 2, 135 * time.Millisecond, 3 * pacePeriod, []int32{1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPaceRigAt(t, "2", test.level)
			r.setLatency(test.latency, test.slow)
			r.load(test.blipAfter)
			r.setLatency(test.latency/2, test.blip)
			r.load(3 * time.Second)
			r.setLatency(0, test.blip)
			r.load(overloadMemory + verdictTime)
			r.expectISR(test.wantISR...)
			r.expectNoLoss()
		})
	}
}

func TestLongDelayIsRememberedAlthoughAnotherReplicaWasOutpacedFirst(t *testing.T) {
	r := newPaceRigAt(t, "2", paceOnlyLevel)
	r.setLatency(slowLatency, 1)
	r.load(4 * pacePeriod)
	r.setLatency(slowLatency/2, 2, 3)
	r.load(blipMax + verdictTime)
	r.setLatency(0, 2, 3) // the queue collects at the slowest disk
	r.load(2 * verdictTime)
	r.expectLeader(1, 1, 2, 3)
}
