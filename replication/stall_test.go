package replication

import (
	"slices"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

const testStallMax = 300 * time.Millisecond

// newStallRig has copied one record to both followers.
func newStallRig(t *testing.T, configs map[string]string) *rig {
	r := newRig(t, engine.LogConfig{}, configs)
	r.settings = Settings{LagMax: 10 * time.Second, StallMax: testStallMax}
	r.hosts[1].node.settings = r.settings
	r.produce(plain("first", "1"))
	return r
}

// produceFor sends acks=all batches one after another, and returns the longest wait and the ISR changes meanwhile. The
// disks of the slow brokers work only for a moment in each period, at different times.
func (r *rig) produceFor(d, period time.Duration, slow ...int32) (longest time.Duration, changes int32) {
	epoch, sentAt := r.partition().PartitionEpoch, r.now
	p := r.leader().submit(engine.Append{Batch: plain("k", "v")})
	for end := r.now + d; r.now < end; r.turn() {
		for i, id := range slow {
			r.hosts[id].stalled = (r.now+time.Duration(i)*period/2)%period >= 60*time.Millisecond
		}
		if longest = max(longest, r.now-sentAt); p.done {
			r.check(p.Err)
			p, sentAt = r.leader().submit(engine.Append{Batch: plain("k", "v")}), r.now
		}
	}
	for _, id := range slow {
		r.hosts[id].stalled = false
	}
	return longest, r.partition().PartitionEpoch - epoch
}

func (r *rig) expectISR(want ...int32) {
	r.Helper()
	if got := r.partition().ISR; !slices.Equal(got, want) {
		r.Fatalf("the ISR is %v, want %v", got, want)
	}
}

func TestFrozenFollowerLeavesTheISRBeforeAnythingIsCommittedWithoutIt(t *testing.T) {
	r := newStallRig(t, nil)
	r.hosts[3].isolated, r.noQuorum = true, true
	p := r.leader().submit(engine.Append{Batch: plain("k", "v")})
	if r.pass(testStallMax + 2*TickInterval); p.done || len(r.commands) != 1 {
		t.Fatalf("answered: %v, with %d proposals", p.done, len(r.commands))
	}
	r.noQuorum = false
	if r.pass(TickInterval); !p.done || p.Err != nil || !slices.Equal(r.leader().node.StalledFollowers(), []int32{3}) {
		t.Fatalf("answered: %v, %v", p.done, p.Err)
	}
	r.expectISR(1, 2)
	r.hosts[3].isolated = false
	r.pass(probationMin / 2)
	r.expectISR(1, 2)
	r.pass(probationMin)
	r.expectISR(1, 2, 3)
	r.converge()
}

func TestSlowFollowerStaysOutWhileItIsSlow(t *testing.T) {
	r := newStallRig(t, nil)
	if longest, changes := r.produceFor(20*time.Second, 500*time.Millisecond, 3); longest > 450*time.Millisecond || changes != 1 {
		t.Errorf("%d ISR changes, and a wait of %v", changes, longest)
	}
	r.produceFor(2*probationMin, 0)
	r.expectISR(1, 2, 3)
}

func TestFollowerThatStallsAgainWaitsLonger(t *testing.T) {
	r := newStallRig(t, nil)
	for _, probation := range []time.Duration{probationMin, 2 * probationMin, 4 * probationMin} {
		r.produceFor(time.Second, time.Hour, 3)
		r.pass(probation * 3 / 4)
		r.expectISR(1, 2)
		r.pass(probation / 2)
		r.expectISR(1, 2, 3)
	}
}

func TestStalledFollowerReturnsAtOnceIfItIsNeeded(t *testing.T) {
	for name, lose := range map[string]func(*rig){"down": func(r *rig) { r.cut(2) }, "frozen": func(r *rig) { r.hosts[2].isolated = true }} {
		t.Run(name, func(t *testing.T) {
			r := newStallRig(t, nil)
			r.produceFor(time.Second, time.Hour, 3)
			r.pass(4 * TickInterval)
			r.extendProbation(3)
			lose(r)
			r.pass(4 * TickInterval)
			r.produceFor(1500*time.Millisecond, 0)
			r.expectISR(1, 3)
		})
	}
}

func TestFollowersThatDoNotStallAloneStay(t *testing.T) {
	for name, c := range map[string]struct {
		minISR string
		run    func(*rig)
	}{
		"both are slow": {"2", func(r *rig) {
			r.produceFor(time.Second, time.Hour, 2, 3) // a first pause of only one could not be told from a fault
			r.produceFor(20*time.Second, time.Second, 2, 3)
		}},
		"both are frozen":    {"1", func(r *rig) { r.produceFor(5*time.Second, time.Hour, 2, 3) }},
		"the leader is slow": {"2", func(r *rig) { r.produceFor(5*time.Second, time.Hour, 1, 3) }},
		"all are required":   {"3", func(r *rig) { r.produceFor(5*time.Second, time.Hour, 3) }},
		"it is turned off": {"2", func(r *rig) {
			r.leader().node.settings.StallMax = 0
			r.produceFor(5*time.Second, time.Hour, 3)
		}},
		"nobody waits": {"2", func(r *rig) {
			r.hosts[3].isolated = true
			r.check(r.result(r.leader().submit(engine.Append{Batch: plain("k", "v"), LeaderOnly: true})))
			r.pass(5 * time.Second)
		}},
		"it is behind and keeps working": {"2", func(r *rig) { r.produceFor(5*time.Second, 200*time.Millisecond, 3) }},
		"the leader was paused": {"2", func(r *rig) {
			r.produceFor(100*time.Millisecond, time.Hour, 3)
			r.now += time.Second
			r.pass(time.Second)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newStallRig(t, map[string]string{"min.insync.replicas": c.minISR})
			epoch := r.partition().PartitionEpoch
			if c.run(r); r.partition().PartitionEpoch != epoch {
				t.Errorf("the partition has changed to %+v", *r.partition())
			}
		})
	}
}

func TestTwoReplicasRemainWithAMinimumOfOne(t *testing.T) {
	r := newStallRig(t, map[string]string{"min.insync.replicas": "1"})
	r.hosts[3].isolated = true
	r.produce(plain("k", "v"))
	r.produceFor(5*time.Second, time.Hour, 2)
	r.expectISR(1, 2)
}

func TestPartitionThatWaitsForABusyLinkIsNotStalled(t *testing.T) {
	r := newStallRig(t, nil)
	link := r.leader().node.findLink(3, Route{}, false)
	link.lanes[laneLive].credit = 0
	r.leader().submit(engine.Append{Batch: plain("k", "v")})
	for range 20 {
		link.progressAt = r.leader().node.running // as by another partition
		r.pass(testStallMax / 2)
	}
	r.expectISR(1, 2, 3)
	r.pass(2 * testStallMax)
	r.expectISR(1, 2)
}

func TestNewLeaderGivesItsFollowersTimeToConnect(t *testing.T) {
	r := newStallRig(t, nil)
	r.hosts[3].isolated = true
	r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: 2}}})
	r.pass(TickInterval)
	r.produceFor(connectGrace/2, 0)
	r.expectISR(1, 2, 3)
	r.produceFor(connectGrace, 0)
	r.expectISR(1, 2)
}

// stallAhead leaves broker 3 without a record that broker 2 has stored.
func (r *rig) stallAhead() {
	r.hosts[3].isolated = true
	r.leader().submit(engine.Append{Batch: plain("k", "v")})
	r.pass(TickInterval)
}

func TestFollowerIsNotRemovedInFavourOfOneThatFailsToo(t *testing.T) {
	for name, fail := range map[string]func(*rig){
		"frozen": func(r *rig) {
			r.hosts[2].isolated = true
			r.leader().submit(engine.Append{Batch: plain("k", "v")})
		},
		"disconnected": func(r *rig) {
			r.hosts[2].isolated = true
			r.leader().node.findLink(2, Route{}, false).Close()
		},
		"unwritable": func(r *rig) {
			r.hosts[2].isolated = true
			r.leader().node.partitions[0].leader.remote(2).unwritable = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newStallRig(t, nil)
			r.stallAhead()
			fail(r)
			r.pass(3 * time.Second)
			r.expectISR(1, 2, 3)
		})
	}
}

func TestStalledAndLaggingFollowersAreNotRemovedTogether(t *testing.T) {
	r := newStallRig(t, map[string]string{"min.insync.replicas": "1"})
	r.stallAhead()
	r.hosts[2].isolated = true
	r.leader().submit(engine.Append{Batch: plain("k", "v"), LeaderOnly: true})
	r.pass(TickInterval)
	l := r.leader().node.partitions[0].leader
	l.remote(2).caughtUpAt -= r.settings.LagMax
	l.remote(3).stall.quietSince -= testStallMax
	r.pass(2 * TickInterval)
	r.expectISR(1, 3)
}

// The probation is that of the broker, so a log that never recovers would keep all its other logs out of their ISRs.
func TestLogThatCannotCopyDoesNotExtendTheProbation(t *testing.T) {
	for name, c := range map[string]struct {
		disconnect bool
		within     time.Duration
	}{"its disk hangs": {false, 10*time.Second + probationMin}, "it has no cursor": {true, probationMin}} {
		t.Run(name, func(t *testing.T) {
			r := newStallRig(t, nil)
			r.produceFor(time.Second, time.Hour, 3)
			if c.disconnect {
				r.leader().node.partitions[0].leader.remote(3).feed.reject()
			}
			r.produceFor(c.within+TickInterval, time.Hour, 3)
			if n := r.leader().node; n.onProbation(3) || !slices.Equal(n.StalledFollowers(), []int32{3}) {
				t.Errorf("on probation: %v; reported: %v", n.onProbation(3), n.StalledFollowers())
			}
		})
	}
}

func TestRestartEndsTheProbation(t *testing.T) {
	r := newStallRig(t, nil)
	r.produceFor(time.Second, time.Hour, 3)
	r.extendProbation(3)
	r.cut(3)
	r.start(3)
	r.pass(time.Second)
	r.expectISR(1, 2, 3)
	r.produceFor(time.Second, time.Hour, 3)
	r.pass(2 * probationMin)
	r.expectISR(1, 2, 3)
}

func (r *rig) extendProbation(broker int32) {
	p := r.leader().node.probations[broker]
	p.beganAt, p.length = r.now, probationMax
	r.leader().node.probations[broker] = p
}

func TestStallDoesNotSubjectAFollowerToTheThrottle(t *testing.T) {
	r := newStallRig(t, map[string]string{"leader.replication.throttled.replicas": "*"})
	r.settings.LeaderRate = 100
	r.leader().node.settings = r.settings
	r.produceFor(time.Second, time.Hour, 3)
	r.expectISR(1, 2)
	r.produceFor(2*probationMin, 0)
	r.expectISR(1, 2, 3)

	r.produceFor(r.settings.LagMax+time.Second, time.Hour, 3)
	if r.leader().node.metrics.ThrottledBytes == 0 {
		t.Error("a follower that lags is not throttled")
	}
}

// With thousands of waiting partitions, the last step before a partition's turn on the link can be long ago.
func TestWaitForTheLinkDoesNotCountOnceTheRecordsAreSent(t *testing.T) {
	r := newStallRig(t, nil)
	n := r.leader().node
	link := n.findLink(3, Route{}, false)
	link.lanes[laneLive].credit = 0
	r.stallAhead()
	for n.timed = nil; n.running-n.partitions[0].leader.remote(3).stall.quietSince < 2*testStallMax; r.turn() {
		link.progressAt = n.running // as by another partition
	}
	link.lanes[laneLive].credit = laneWindows[laneLive]
	r.pass(TickInterval)
	r.expectISR(1, 2, 3)
}

func TestAbsenceOfOneFollowerDoesNotExcuseAStallOfTheOther(t *testing.T) {
	r := newStallRig(t, nil)
	r.cut(2)
	r.produceFor(5*time.Second, 0)
	r.start(2)
	r.converge()
	r.produceFor(time.Second, time.Hour, 3)
	r.expectISR(1, 2)
}

func TestReplicaOutsideTheISRNeitherReplacesAMemberNorStalls(t *testing.T) {
	r := newStallRig(t, map[string]string{"min.insync.replicas": "1"})
	r.fence(3)
	r.pass(4 * TickInterval)
	if r.produceFor(time.Second, time.Hour, 3); len(r.leader().node.probations) != 0 {
		t.Errorf("probations: %v", r.leader().node.probations)
	}
	r.produceFor(time.Second, time.Hour, 2)
	r.expectISR(1, 2)
}

func TestFollowerThatWorksThroughABacklogStays(t *testing.T) {
	r := newStallRig(t, nil)
	for range 10 {
		r.stallAhead()
		r.leader().node.partitions[0].leader.remote(3).stall.quietSince = r.leader().node.running
	}
	for range 9 {
		r.leader().node.partitions[0].leader.remote(3).end++
		r.pass(testStallMax / 2)
	}
	r.expectISR(1, 2, 3)
}

func TestProgressOfOtherPartitionsDoesNotHideAStall(t *testing.T) {
	r := newStallRig(t, nil)
	r.stallAhead()
	for range 2 * testStallMax / TickInterval {
		r.leader().node.findLink(3, Route{}, false).progressAt = r.leader().node.running
		r.pass(TickInterval)
	}
	r.expectISR(1, 2)
}

func TestProbationHoldsOnlyAFollowerThatWasRemovedForAStall(t *testing.T) {
	for name, release := range map[string]func(*Node){
		"it left for another reason": func(n *Node) { n.partitions[0].leader.remote(3).stall.removed = false },
		"it is turned off":           func(n *Node) { n.settings.StallMax = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			r := newStallRig(t, nil)
			r.produceFor(time.Second, time.Hour, 3)
			r.extendProbation(3)
			release(r.leader().node)
			r.pass(time.Second)
			r.expectISR(1, 2, 3)
		})
	}
}

func TestProbationIsBoundedAndForgotten(t *testing.T) {
	n := newStallRig(t, nil).leader().node
	for range 20 {
		n.now += probationMemory
		n.noteStall(3)
	}
	longest := n.probations[3].length
	n.now += probationMemory + 1
	if n.noteStall(3); longest != probationMax || n.probations[3].length != probationMin {
		t.Errorf("the probation grew to %v, and began again with %v", longest, n.probations[3].length)
	}
}

func TestSlowCommitsAreRememberedForAWhile(t *testing.T) {
	var c commitTimes
	var now time.Duration
	var end int64
	commit := func(count int, took time.Duration) time.Duration {
		for range count {
			end++
			c.update(now, end, end-1)
			now += took
			c.update(now, end, end)
		}
		return c.longest
	}
	const fast = 10 * time.Millisecond
	got := []time.Duration{commit(1, time.Second), commit(400, fast), commit(1, 500*time.Millisecond), commit(200, fast), commit(400, fast)}
	if want := []time.Duration{time.Second, time.Second, time.Second, 500 * time.Millisecond, fast}; !slices.Equal(got, want) {
		t.Errorf("the longest times are %v, want %v", got, want)
	}
}

func TestFollowerStaysWhileTheLeaderHasNotStoredTheRecords(t *testing.T) {
	r := newStallRig(t, nil)
	r.stallAhead()
	l := r.leader().node.partitions[0].leader
	l.p.state.Stored--
	l.p.node.running += time.Second
	if l.watchStalls(); l.remote(3).stall.stalled {
		t.Error("broker 3 counts as stalled")
	}
}
