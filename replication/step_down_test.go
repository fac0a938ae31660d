package replication

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/replica"
	"ringlog/meta"
	"ringlog/test/kit/testenv"
)

// route is one direction between two brokers.
type route struct{ from, to int32 }

func between(a int32, others ...int32) (routes []route) {
	for _, b := range others {
		routes = append(routes, route{a, b}, route{b, a})
	}
	return routes
}

// reportCuts commits what the probes of some brokers would find. A connection needs both directions.
func (r *rig) reportCuts(ids ...int32) {
	for _, id := range ids {
		report := meta.ReportUnreachable{Broker: id, BrokerEpoch: r.epochOf(id)}
		for peer := int32(1); peer <= 3; peer++ {
			if slices.Contains(r.severed, route{id, peer}) || slices.Contains(r.severed, route{peer, id}) {
				report.Peers = append(report.Peers, peer)
			}
		}
		r.commit(report)
	}
}

// sever replaces the routes on which frames wait, and reports them.
func (r *rig) sever(routes ...route) {
	r.severed = routes
	r.reportCuts(1, 2, 3)
}

func (r *rig) expectLeader(leader int32, isr ...int32) {
	r.Helper()
	if p := r.partition(); p.Leader != leader || !slices.Equal(slices.Sorted(slices.Values(p.ISR)), isr) {
		r.Fatalf("partition %+v, want leader %d and the ISR %v", *p, leader, isr)
	}
}

// settle passes enough time for every timeout, and returns how often the leader has changed.
func (r *rig) settle() (changes int32) {
	before := r.partition().LeaderEpoch
	r.pass(linkTimeout + 2*r.settings.LagMax)
	return r.partition().LeaderEpoch - before
}

func newCutRig(t *testing.T, minISR string) restoreRig {
	r := newReviewRig(t, minISR)
	r.settings.LagMax = 2 * cutLag
	r.produce(plain("a", "1"))
	return r
}

func TestCutLeaderStepsDown(t *testing.T) {
	for name, c := range map[string]struct {
		minISR  string
		routes  []route
		leader  int32
		isr     []int32
		changes int32
	}{
		"from both followers":        {"2", between(1, 2, 3), 2, []int32{2, 3}, 1},
		"with a minimum of 1":        {"1", between(1, 2, 3), 2, []int32{2, 3}, 1},
		"inbound only":               {"2", []route{{2, 1}, {3, 1}}, 2, []int32{2, 3}, 1},
		"outbound only":              {"2", []route{{1, 2}, {1, 3}}, 2, []int32{2, 3}, 1},
		"from one follower":          {"2", between(1, 2), 1, []int32{1, 3}, 0},
		"from one that it needs":     {"3", between(1, 2), 3, []int32{1, 2, 3}, 1},
		"all from each other":        {"2", append(between(1, 2, 3), between(2, 3)...), 1, []int32{1}, 0},
		"from both, and all needed":  {"3", between(1, 2, 3), 1, []int32{1}, 0},
		"the followers from another": {"2", between(2, 3), 1, []int32{1, 2, 3}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCutRig(t, c.minISR)
			r.sever(c.routes...)
			pending := r.leader().submit(engine.Append{Batch: plain("a", "pending")})
			if changes := r.settle(); changes != c.changes {
				t.Errorf("the leader has changed %d times, want %d", changes, c.changes)
			}
			r.expectLeader(c.leader, c.isr...)
			want := []string{"a=1"}
			if r.result(pending) == nil || r.leader().log.State().Next > 1 {
				want = append(want, "a=pending")
			}
			if len(c.isr) >= int(r.partition().MinISR) {
				r.produce(plain("a", "2"))
				want = append(want, "a=2")
			}
			r.sever()
			r.expect(want...)
			r.expectSalvage()
		})
	}
}

// The reports come late, so the leader has removed its followers one after the other.
func TestEligibleReplicaTakesOverFromACutLeader(t *testing.T) {
	r := newCutRig(t, "2")
	r.severed = between(1, 2)
	r.produce(plain("a", "missed by 2"))
	r.severed = between(1, 2, 3)
	r.settle()
	r.expectLeader(1, 1)
	r.reportCuts(1, 2, 3)
	r.settle()
	r.expectLeader(3, 2, 3)
	r.produce(plain("a", "2"))
	r.sever()
	r.expect("a=1", "a=missed by 2", "a=2")
}

func TestCutLeaderStaysIfNoFollowerIsKnownToBeComplete(t *testing.T) {
	t.Run("it has committed alone", func(t *testing.T) {
		r := newCutRig(t, "1")
		r.severed = between(1, 2, 3)
		r.produce(plain("a", "alone"))
		r.reportCuts(1, 2, 3)
		r.settle()
		r.expectLeader(1, 1)
	})
	t.Run("the eligible one has restarted", func(t *testing.T) {
		r := newCutRig(t, "2")
		r.cut(2, 3)
		r.start(2)
		r.start(3)
		r.sever(between(1, 2, 3)...)
		r.settle()
		r.expectLeader(1, 1)
	})
}

// Only the leader reports, as when both followers have lost power and are not fenced yet.
func TestLeaderDoesNotYieldToSilentFollowers(t *testing.T) {
	r := newCutRig(t, "1")
	r.severed = between(1, 2, 3)
	r.reportCuts(1)
	r.produce(plain("a", "2"))
	r.expectLeader(1, 1)
}

func TestOutdatedReportsChangeNothing(t *testing.T) {
	r := newCutRig(t, "2")
	r.sever(between(1, 2, 3)...)
	r.severed = nil
	r.settle()
	r.expectLeader(1, 1, 2, 3)
}

func TestLeaderKeepsWhatItAcknowledgedAloneWhenItStepsDown(t *testing.T) {
	r := newCutRig(t, "2")
	old := r.leader()
	r.sever(between(1, 2, 3)...)
	r.produceLeaderOnly("a", "acks=1")
	r.until("the proposal", func() bool { return old.node.succeeding })
	old.isolated = true // it does not learn of its successor, and its lease is valid
	late := old.submit(engine.Append{Batch: plain("a", "late"), LeaderOnly: true})
	r.pass(time.Second)
	r.expectLeader(2, 2, 3)
	r.produce(plain("a", "2"))
	old.isolated = false
	r.expectError(r.result(late), replica.ErrNotLeader)
	r.sever()
	r.expect("a=1", "a=2")
	r.expectSalvage("1: a=acks=1 accepted as unreplicated", "1: a=late accepted as unreplicated")
}

// The proposal is committed after the network has healed and the leader has committed more.
func TestLateSuccessionLosesNothing(t *testing.T) {
	r := newCutRig(t, "2")
	r.sever(between(1, 2, 3)...)
	r.noQuorum = true
	r.leader().submit(engine.Append{Batch: plain("a", "2")})
	r.until("the proposal", func() bool { return r.leader().node.succeeding })
	r.sever()
	r.produceLeaderOnly("a", "3")
	r.noQuorum = false
	r.expect("a=1", "a=2", "a=3")
	r.expectLeader(2, 1, 2, 3)
}

func TestSuccessorThatWasFencedMeanwhileDoesNotBlockTheLeader(t *testing.T) {
	r := newCutRig(t, "2")
	r.severed = between(1, 2, 3)
	r.settle()
	r.noQuorum = true
	r.reportCuts(1, 2, 3)
	r.until("the proposal", func() bool { return r.leader().node.succeeding })
	r.cut(2, 3)
	r.noQuorum = false
	r.pass(time.Second)
	r.produceLeaderOnly("a", "2")
	r.expectLeader(1, 1)
}

func TestSlowFollowersDoNotDeposeTheLeader(t *testing.T) {
	r := newCutRig(t, "2")
	r.hosts[2].stalled, r.hosts[3].stalled = true, true
	r.leader().submit(engine.Append{Batch: plain("a", "2")})
	r.settle()
	r.expectLeader(1, 1)
}

// Until then the shard may still acknowledge a record by itself.
func TestLeaderStepsDownOnlyAfterItsShardYields(t *testing.T) {
	r := newCutRig(t, "2")
	old := r.leader()
	old.stalled = true
	r.sever(between(1, 2, 3)...)
	r.settle()
	r.expectLeader(1, 1, 2, 3)
	old.stalled = false
	r.until("a successor", func() bool { return r.partition().Leader == 2 })
}

func TestConnectedSuccessorGetsAllAcknowledgedRecordsFirst(t *testing.T) {
	r := newCutRig(t, "3")
	r.hosts[3].deaf = true
	r.sever(between(1, 2)...)
	r.produceLeaderOnly("a", "2")
	r.pass(cutLag + time.Second)
	r.expectLeader(1, 1, 3)
	r.hosts[3].deaf = false
	r.expect("a=1", "a=2")
	r.expectLeader(3, 1, 2, 3)
}

func TestFollowerThatCannotConnectLeavesTheISREarly(t *testing.T) {
	r := newCutRig(t, "2")
	r.settings.LagMax = time.Hour
	r.sever(between(1, 2)...)
	r.produce(plain("a", "2"))
	r.expectLeader(1, 1, 3)
}

func TestBrokerThatIsCutOffRunsNoElections(t *testing.T) {
	r := newCutRig(t, "2")
	for want, routes := range map[int32][]route{2: between(1, 2, 3), 1: append(between(1, 2, 3), between(2, 3)...)} {
		if r.sever(routes...); electingBroker(r.image) != want {
			t.Errorf("without %v, broker %d runs the elections", routes, electingBroker(r.image))
		}
	}
}

func TestFullCoordinatorKeepsItsPartition(t *testing.T) {
	r := newCutRig(t, "2")
	r.cut(3)
	r.hosts[1].node.partitions[0].internal = true
	r.fill(r.hosts[1])
	r.settle()
	r.expectLeader(1, 1, 2)
}

func TestPoisonedLeaderWaitsUntilItsSuccessorHasWhatItAcknowledged(t *testing.T) {
	r := newCutRig(t, "2")
	r.cut(3, 2)
	r.turn()
	r.produceLeaderOnly("a", "alone")
	r.poison(r.hosts[1])
	r.start(2)
	successor := r.leader().node.partitions[0].leader.remote(2)
	r.until("the first progress", func() bool { return successor.feed != nil && successor.end >= 0 })
	r.hosts[2].stalled = true
	r.pass(time.Second)
	r.expectLeader(1, 1)
	r.hosts[2].stalled = false
	r.listWithdrawn("the intact replica to lead", ledBy(2))
}

// fill makes a broker's disk reject an append.
func (r *rig) fill(h *host) {
	h.health.Full = true
	r.pass(2 * sweepInterval)
	p := h.node.partitions[0]
	p.health.noSpace--
	p.touch()
}

func TestFullLeaderStepsDownOnce(t *testing.T) {
	r := newCutRig(t, "2")
	r.cut(3)
	r.fill(r.hosts[1])
	r.settle()
	r.expectLeader(2, 1, 2)
	r.produceLeaderOnly("a", "2")
	resume := r.leader().node.Yield(r.topic().ID, 0)
	r.pass(time.Second)
	if s := r.leader().node.Successor(r.topic().ID, r.partition(), []int32{1}); s.Ready {
		t.Error("the full replica is ready to lead again")
	}
	resume()
	if r.fill(r.hosts[2]); r.settle() != 0 {
		t.Errorf("a full leader has passed the partition to a full replica: %+v", *r.partition())
	}
}

// listWithdrawn does the brokers' part, and the electors'.
func (r restoreRig) listWithdrawn(what string, done func(*meta.Partition) bool) {
	r.Helper()
	r.electUntil(what, func(p *meta.Partition) bool {
		for _, h := range r.hosts[1:] {
			if h.node != nil && h.node.image == r.image && !r.image.ListsOfflineLogs(h.id, h.node.Withdrawn()) {
				r.commit(meta.ReportOfflineLogs{Broker: h.id, BrokerEpoch: r.epochOf(h.id), Logs: h.node.Withdrawn()})
			}
		}
		return done(r.partition())
	})
}

func (r restoreRig) listWithdrawnFor(d time.Duration) {
	end := r.now + d
	r.listWithdrawn("time to pass", func(*meta.Partition) bool { return r.now >= end })
}

func ledBy(id int32) func(*meta.Partition) bool {
	return func(p *meta.Partition) bool { return p.Leader == id }
}

func (r *rig) poison(h *host) {
	h.health.Failed, h.poisoned = true, true
	for _, kind := range []disk.Kind{disk.Flush, disk.Write} {
		h.disk.AddFault(crash.Fault{Kind: kind, Err: syscall.EIO})
	}
	h.submit(engine.Append{Batch: plain("a", "failed"), LeaderOnly: true})
	r.until("the failure", func() bool { return h.log.State().Err != nil })
}

func (r *rig) expectPrefix(want ...string) {
	r.Helper()
	r.produce(plain("a", "last"))
	if got := r.records(r.leader()); len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
		r.Fatalf("broker %d has %q, want %q first", r.leader().id, got, want)
	}
}

func TestPoisonedLeaderFeedsItsSuccessor(t *testing.T) {
	for _, minISR := range []string{"1", "2"} {
		for _, flush := range []int64{1, 1000} {
			t.Run(fmt.Sprint(minISR, " ", flush), func(t *testing.T) {
				r := withElectors(newRig(t, engine.LogConfig{FlushMessages: flush}, map[string]string{"min.insync.replicas": minISR}), meta.LevelMax)
				r.produce(plain("a", "1"))
				r.cut(3, 2)
				r.turn()
				r.produceLeaderOnly("a", "alone")
				r.poison(r.hosts[1])
				r.listWithdrawnFor(2 * drainWait)
				r.expectLeader(1, 1) // it can still be read
				r.start(2)
				r.listWithdrawn("the intact replica to lead", ledBy(2))
				r.start(3)
				r.listWithdrawn("a second copy", func(p *meta.Partition) bool { return len(p.ISR) == 2 })
				r.expectPrefix("a=1", "a=alone")
			})
		}
	}
}

func TestLeaderThatCannotStoreWithdrawsForAnEligibleReplica(t *testing.T) {
	for name, fail := range map[string]func(restoreRig, *host){
		"poisoned": func(r restoreRig, h *host) { r.poison(h) },
		"hung":     func(_ restoreRig, h *host) { h.health.Stalled = true },
	} {
		t.Run(name, func(t *testing.T) {
			r := withElectors(newRig(t, engine.LogConfig{}, nil), meta.LevelMax)
			r.produce(plain("a", "1"))
			r.cut(3, 2)
			fail(r, r.hosts[1])
			r.severed = between(1, 2, 3) // it feeds nobody
			r.start(3)
			r.listWithdrawnFor(2 * drainWait)
			r.expectLeader(1, 1) // broker 3 is not eligible
			r.start(2)
			r.listWithdrawn("the intact replica to lead", ledBy(2))
			r.listWithdrawn("a second copy", func(p *meta.Partition) bool { return len(p.ISR) == 2 })
			r.expectPrefix("a=1")
		})
	}
}

// The eligible replica returns from a snapshot, and only the failed leader knows what it lacks.
func TestStaleReplicaDoesNotReplaceAFailedLeader(t *testing.T) {
	r := newCutRig(t, "2")
	snapshot := r.hosts[2].disk.Crash(1)
	r.produce(plain("a", "2"))
	r.cut(3, 2)
	r.hosts[1].health.Stalled, r.hosts[2].disk, r.severed = true, snapshot, between(1, 2)
	r.start(2)
	r.listWithdrawnFor(10 * restoreSession)
	r.expectLeader(meta.NoLeader)
	r.hosts[1].health, r.severed = DiskHealth{}, nil
	r.listWithdrawn("both to be in sync", func(p *meta.Partition) bool { return len(p.ISR) == 2 })
	r.expectPrefix("a=1", "a=2")
}

func TestHungLeaderWithdrawsOnceAndReturns(t *testing.T) {
	r := newCutRig(t, "2")
	r.cut(3)
	r.hosts[1].health.Stalled = true
	r.listWithdrawn("the other replica to lead", ledBy(2))
	r.hosts[2].health.Stalled = true
	r.listWithdrawnFor(2 * drainWait)
	r.expectLeader(2, 2)
	r.hosts[1].health, r.hosts[2].health = DiskHealth{}, DiskHealth{}
	r.listWithdrawn("both to be in sync", func(p *meta.Partition) bool { return len(p.ISR) == 2 })
	r.expectPrefix("a=1")
}

func TestLeaderStaysIfEveryDiskHangs(t *testing.T) {
	r := newCutRig(t, "2")
	r.cut(3)
	r.hosts[2].health.Stalled = true
	r.pass(2 * sweepInterval)
	r.hosts[1].health.Stalled = true
	r.listWithdrawnFor(2 * drainWait)
	r.expectLeader(1, 1, 2)
}

func TestMissingLastLogDoesNotHoldThePartition(t *testing.T) {
	for name, leads := range map[string]bool{"as the leader": true, "awaiting a comparison": false} {
		t.Run(name, func(t *testing.T) {
			r := newCutRig(t, "1")
			if r.cut(3, 2); !leads {
				r.cut(1)
				r.start(1)
			}
			h := r.hosts[1]
			r.failToOpen(h, engine.ErrUnknownLog)
			r.listWithdrawn("an unclean election to be possible", func(p *meta.Partition) bool { return !hasLeader(p) && !r.image.AwaitsSurvey(p) })
		})
	}
}

func TestRandomCutsLoseNothing(t *testing.T) {
	for seed := range uint64(testenv.Volume(3, 400)) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := newCutRig(t, fmt.Sprint(1+seed%3))
		var sent []*produced
		for range 25 {
			switch random.IntN(6) {
			case 0:
				r.severed = nil
				for _, route := range append(between(1, 2, 3), between(2, 3)...) {
					if random.IntN(4) == 0 {
						r.severed = append(r.severed, route)
					}
				}
			case 1:
				id := r.partition().Leader
				r.sever(between(id, id%3+1, (id+1)%3+1)...)
			case 2:
				r.reportCuts(1 + random.Int32N(3))
			case 3:
				r.noQuorum = !r.noQuorum
			case 4:
				h := r.hosts[1+random.IntN(3)]
				h.isolated = !h.isolated
			}
			for _, h := range r.hosts[1:] {
				sent = append(sent, h.submit(engine.Append{Batch: plain("n", fmt.Sprint(len(sent)))}))
			}
			r.pass(time.Duration(random.Int64N(int64(3 * time.Second))))
		}
		r.noQuorum = false
		r.isolateOnly()
		r.sever()
		r.converge()
		stored := r.records(r.leader())
		for i, p := range sent {
			if p.done && p.Err == nil && (int(p.BaseOffset) >= len(stored) || stored[p.BaseOffset] != fmt.Sprint("n=", i)) {
				t.Fatalf("seed %d: record %d was acknowledged at offset %d of %q", seed, i, p.BaseOffset, stored)
			}
		}
	}
}

// Broker 2 has just taken over, so its high watermark does not show that the last record is committed.
func TestStaleReplicaDoesNotReplaceAFailedSuccessor(t *testing.T) {
	for name, c := range map[string]struct{ hungBefore, closed bool }{
		"hung after its election": {}, "hung before its election": {hungBefore: true}, "closed for a recovery": {closed: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCutRig(t, "2")
			for _, leader := range []int32{3, 1} { // the last epoch is then above any in which broker 2 has led
				r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: leader}}})
				r.converge()
			}
			r.produce(plain("a", "in the snapshot"))
			r.cut(3)
			r.pass(time.Second)
			snapshot, successor := r.hosts[1].disk.Crash(1), r.hosts[2]
			r.produce(plain("a", "2"))
			r.severed, successor.stalled = between(1, 2), c.hungBefore
			r.cut(1)
			r.pass(time.Second)
			r.expectLeader(2, 2)
			successor.health.Stalled, r.hosts[1].disk = true, snapshot
			if c.closed {
				r.listOffline(2)
				r.failToOpen(successor, engine.ErrDiskOffline)
			}
			r.start(1)
			r.listWithdrawnFor(10 * restoreSession)
			r.expectLeader(meta.NoLeader)
			successor.health, successor.stalled, successor.isolated, r.severed = DiskHealth{}, false, false, nil
			r.listWithdrawn("both to be in sync", func(p *meta.Partition) bool { return len(p.ISR) == 2 })
			r.expectPrefix("a=1", "a=in the snapshot", "a=2")
		})
	}
}

// The leader is alone in the ISR and keeps its lease, so only its own proposal tells it that it may have a successor.
func TestReplacedLeaderConfirmsNoReads(t *testing.T) {
	for name, replace := range map[string]func(restoreRig, *host){
		"stepped down": func(r restoreRig, old *host) {
			r.reportCuts(1, 2, 3)
			r.until("the proposal", func() bool { return old.node.succeeding })
		},
		"withdrawn": func(r restoreRig, old *host) {
			old.health.Stalled = true
			r.until("the withdrawal", func() bool { return len(old.node.Withdrawn()) > 0 })
			r.commit(meta.ReportOfflineLogs{Broker: 1, BrokerEpoch: r.epochOf(1), Logs: old.node.Withdrawn()})
			old.health.Stalled = false
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCutRig(t, "2")
			old := r.leader()
			r.severed = between(1, 2, 3)
			r.settle()
			r.check(r.await(old, Wait{Ticket: old.node.Ticket()}))
			replace(r, old)
			old.isolated = true
			r.until("two other replicas in sync", func() bool { return len(r.partition().ISR) == 2 })
			r.produce(plain("a", "2"))
			r.expectError(r.await(old, Wait{Ticket: old.node.Ticket()}), ErrUnconfirmed)
		})
	}
}

func TestHungLeaderKeepsWhatItAcknowledgedAlone(t *testing.T) {
	r := newCutRig(t, "2")
	r.severed = between(1, 2, 3)
	r.settle()
	r.produceLeaderOnly("a", "acks=1")
	r.hosts[1].health.Stalled = true
	r.listWithdrawn("an eligible replica to lead", ledBy(2))
	r.hosts[1].health, r.severed = DiskHealth{}, nil
	r.listWithdrawn("all to be in sync", func(p *meta.Partition) bool { return len(p.ISR) == 3 })
	r.expect("a=1")
	r.expectSalvage("1: a=acks=1 accepted as unreplicated")
}
