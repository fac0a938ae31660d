package replication

import (
	"slices"
	"testing"
	"time"

	"ringlog/meta"
)

func (r *rig) setMinISR(value string) {
	changes := []meta.ConfigChange{{Name: "min.insync.replicas", Op: meta.ConfigSet, Value: value}}
	r.commit(meta.AlterConfigs{Resources: []meta.ConfigAlteration{{Scope: meta.ConfigOfTopic, Topic: r.topic().ID, Changes: changes}}})
}

func (r *rig) setStallMax(limit time.Duration) {
	r.settings.StallMax = limit
	r.leader().node.settings = r.settings
}

// removeThird leaves broker 3 caught up, and outside the ISR for probationMax.
func (r *rig) removeThird() {
	r.Helper()
	r.produceFor(time.Second, time.Hour, 3)
	r.pass(4 * TickInterval)
	r.extendProbation(3)
	r.expectISR(1, 2)
}

// A rolling restart waits for full ISRs, so it would never finish.
func TestFollowerWithOccasionalPausesReturns(t *testing.T) {
	r := newStallRig(t, nil)
	r.removeThird()
	for range 3 {
		r.pass(probationMax / 4)
		r.expectISR(1, 2)
		r.produceFor(2*testStallMax, time.Hour, 3)
	}
	r.pass(probationMax / 4)
	r.expectISR(1, 2, 3)
}

func TestHealthyLogReturnsWhileAnotherOfItsBrokerStalls(t *testing.T) {
	r := newStallRig(t, nil)
	r.removeThird()
	stallOther := func(d time.Duration) {
		for end := r.now + d; r.now < end; r.pass(probationMin / 2) {
			r.leader().node.noteStall(3)
		}
	}
	stallOther(probationMax - probationMin)
	r.expectISR(1, 2)
	stallOther(2 * probationMin)
	r.expectISR(1, 2, 3)
}

func TestRemovalWorksAfterASettingHasSuspendedIt(t *testing.T) {
	for name, c := range map[string]struct{ off, on func(*rig) }{
		"stall limit":         {func(r *rig) { r.setStallMax(0) }, func(r *rig) { r.setStallMax(testStallMax) }},
		"min.insync.replicas": {func(r *rig) { r.setMinISR("3") }, func(r *rig) { r.setMinISR("2") }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newStallRig(t, nil)
			r.produceFor(TickInterval, time.Hour, 2, 3)
			c.off(r)
			r.produceFor(2*time.Second, 0)
			c.on(r)
			r.produceFor(time.Second, time.Hour, 3)
			r.expectISR(1, 2)
		})
	}
}

func TestOutageIsSoonForgotten(t *testing.T) {
	var c commitTimes
	c.update(0, 1, 0)
	c.update(time.Hour, 1, 1)
	later := time.Hour + time.Minute
	c.update(later, 2, 1)
	if c.update(later+time.Millisecond, 2, 2); c.longest != time.Millisecond {
		t.Errorf("commits are expected to take %v", c.longest)
	}
}

func TestOnlyAFollowerThatIsKeptOutIsReported(t *testing.T) {
	for name, run := range map[string]func(*rig){
		"it was needed":    func(r *rig) { r.removeThird(); r.setMinISR("3") },
		"it is turned off": func(r *rig) { r.removeThird(); r.setStallMax(0) },
		"another broker leads": func(r *rig) {
			r.removeThird()
			r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: 2}}})
		},
		"the removal is not committed": func(r *rig) { r.noQuorum = true; r.stallAhead() },
	} {
		t.Run(name, func(t *testing.T) {
			r := newStallRig(t, nil)
			run(r)
			r.pass(time.Second)
			r.expectISR(1, 2, 3)
			if stalled := r.hosts[1].node.StalledFollowers(); stalled != nil {
				t.Errorf("brokers %v are reported", stalled)
			}
		})
	}
}

func TestLateRemovalDoesNotShrinkTheISRTooFar(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*rig)
		want   []int32
	}{
		"the minimum was raised":     {func(r *rig) { r.setMinISR("3") }, []int32{1, 2, 3}},
		"the other follower is down": {func(r *rig) { r.cut(2) }, []int32{1, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newStallRig(t, map[string]string{"min.insync.replicas": "1"})
			r.noQuorum = true
			r.stallAhead()
			r.pass(2 * testStallMax)
			c.change(r)
			r.noQuorum = false
			r.pass(time.Second)
			r.expectISR(c.want...)
			if s := r.leader().log.State(); s.HighWatermark == s.Next {
				t.Error("a record was committed without broker 3")
			}
			if r.leader().node.partitions[0].leader.remote(3).stall.removed {
				t.Error("broker 3 counts as removed, which exempts it from the throttle")
			}
		})
	}
}

func TestRemovedFollowerIsNotElectedWithoutTheRecordsItMissed(t *testing.T) {
	r := withElectors(newStallRig(t, nil), meta.LevelMax)
	r.hosts[3].isolated = true
	r.produce(plain("second", "2"))
	r.cut(2, 1)
	r.hosts[3].isolated = false
	overdue := r.now + 3*restoreSession
	r.electUntil("an overdue election", func(*meta.Partition) bool { return r.now > overdue })
	if hasLeader(r.partition()) {
		t.Fatalf("the partition is %+v", *r.partition())
	}
	r.startUntil(allInSync, 1, 2)
	r.expect("first=1", "second=2")
}

func TestSlowFollowerReturnsOnlyIfTheOthersAreAsSlow(t *testing.T) {
	for delay, want := range map[time.Duration][]int32{200 * time.Millisecond: {1, 2}, time.Second: {1, 2, 3}} {
		r := newStallRig(t, nil)
		r.produceFor(time.Second, 500*time.Millisecond, 3)
		for n, end := r.leader().node, r.now+3*probationMin; r.now < end; r.produceFor(time.Second, 500*time.Millisecond, 3) {
			n.partitions[0].leader.remote(2).stall.times.remember(n.running, delay)
		}
		r.expectISR(want...)
	}
}

func TestSlowFollowerStaysOutAfterALongProbation(t *testing.T) {
	r := newStallRig(t, nil)
	if _, changes := r.produceFor(probationMax+2*probationMin, 500*time.Millisecond, 3); changes != 1 {
		t.Errorf("%d ISR changes", changes)
	}
}

func TestFollowerThatIsDownOrRestartedIsNotReported(t *testing.T) {
	r := newStallRig(t, nil)
	r.removeThird()
	r.cut(3)
	r.turn()
	down := r.leader().node.StalledFollowers()
	r.start(3)
	r.turn()
	r.expectISR(1, 2)
	if restarted := r.leader().node.StalledFollowers(); down != nil || restarted != nil {
		t.Errorf("reported while down: %v; after the restart: %v", down, restarted)
	}
}

func TestUnrelatedMetadataDoesNotCancelTheProbation(t *testing.T) {
	r := newStallRig(t, nil)
	r.noQuorum = true
	r.stallAhead()
	r.pass(2 * testStallMax)
	r.setMinISR("2")
	r.turn()
	r.noQuorum, r.hosts[3].isolated = false, false
	r.pass(probationMin / 2)
	r.expectISR(1, 2)
}

func TestReassignmentDoesNotWaitForAProbation(t *testing.T) {
	for _, target := range [][]int32{{1, 3}, {2, 3}} {
		r := newStallRig(t, nil)
		r.removeThird()
		r.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: r.topic().ID, Replicas: target}}})
		r.pass(time.Second)
		r.expectISR(target...)
	}
}

func TestFollowersThatStallInTurnReplaceEachOther(t *testing.T) {
	r := newStallRig(t, nil)
	r.removeThird()
	r.produceFor(1500*time.Millisecond, time.Hour, 2)
	if stalled := r.leader().node.StalledFollowers(); !slices.Equal(stalled, []int32{2}) {
		t.Errorf("brokers %v are reported with the ISR %v", stalled, r.partition().ISR)
	}
}

func TestStallWithoutARemovalDoesNotExcuseTheOtherFollower(t *testing.T) {
	r := newStallRig(t, nil)
	r.noQuorum = true
	r.stallAhead()
	r.pass(2 * time.Second)
	l := r.leader().node.partitions[0].leader
	if took := l.remote(3).stall.times.worst(l.p.node.running); took >= testStallMax {
		t.Errorf("the stall counts as a commit time of %v", took)
	}
}

func TestProbationGoesOnIfAReturnWouldNotHelp(t *testing.T) {
	for name, change := range map[string]func(*leader){
		"it still stalls":                     func(l *leader) { l.p.meta.Target, l.remote(3).stall.stalled = []int32{1, 3}, true },
		"a reassignment is still copying":     func(l *leader) { l.p.meta.Target = []int32{3, 4} },
		"a replica outside the ISR is behind": func(l *leader) { l.remotes = append(l.remotes, &remote{broker: 4}) },
	} {
		r := newStallRig(t, nil)
		r.removeThird()
		l := r.leader().node.partitions[0].leader
		if change(l); !l.heldBack(l.remote(3)) {
			t.Errorf("broker 3 may return although %s", name)
		}
	}
}

// Drills freeze one node repeatedly and then wait two minutes for full ISRs. Status promises 16 s.
func TestLongestProbationEnds(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*rig)
		want  []int32
	}{
		"by itself":                {func(r *rig) { r.pass(16 * time.Second) }, []int32{1, 2, 3}},
		"the leader stops":         {func(r *rig) { r.leader().node.Leave(); r.cut(1) }, []int32{2, 3}},
		"the other follower stops": {func(r *rig) { r.cut(2) }, []int32{1, 3}},
		"it restarts":              {func(r *rig) { r.cut(3); r.start(3) }, []int32{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newStallRig(t, nil)
			r.removeThird()
			r.hosts[2].node.settings = r.settings
			r.hosts[2].node.probations[3] = r.leader().node.probations[3]
			c.event(r)
			r.pass(time.Second)
			r.expectISR(c.want...)
		})
	}
}

func TestProbationIsShortAfterTheLossOfASpareReplica(t *testing.T) {
	r := newStallRig(t, nil)
	r.removeThird()
	r.pass(probationMin)
	l := r.leader().node.partitions[0].leader
	if l.remotes = append(l.remotes, &remote{broker: 4}); l.heldBack(l.remote(3)) {
		t.Error("broker 3 is held back from an ISR at its minimum")
	}
	if l.p.meta.ISR = []int32{1, 2, 5}; !l.heldBack(l.remote(3)) {
		t.Error("broker 3 may return to an ISR above its minimum")
	}
}

// A node that is short of CPU pauses all the time, but only sometimes for long enough to be removed.
func TestStarvedFollowerStaysOutUntilItKeepsUp(t *testing.T) {
	r := newStallRig(t, nil)
	for range 5 {
		r.produceFor(time.Second, time.Hour, 3)
		r.produceFor(5*time.Second, 200*time.Millisecond, 3)
	}
	if shrinks := r.leader().node.metrics.ISRShrinks; shrinks != 1 {
		t.Errorf("%d ISR shrinks, want 1", shrinks)
	}
	r.produceFor(probationMax, 0)
	r.expectISR(1, 2, 3)
}

// A distant follower is always slower than the others.
func TestFollowerWithOnlyShortPausesReturnsEventually(t *testing.T) {
	r := newStallRig(t, nil)
	r.produceFor(time.Second, time.Hour, 3)
	r.produceFor(slowHoldMax+probationMin, 200*time.Millisecond, 3)
	r.expectISR(1, 2, 3)
}
