package broker_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/repair"
)

// restoreInterrupted makes a log look like one from before the gap at offset 5, whose first compaction was interrupted.
func (n *rigNode) restoreInterrupted() {
	first := n.stored(0)
	n.rig.lose(0, n.NodeID())
	_, err := n.store.Patch(n.rig.Context(), n.ordersLog().ID(), engine.Patch{Available: []engine.OffsetRange{{To: 1}},
		Fetch: func(context.Context, engine.Defect, int64) (engine.PatchBatches, error) {
			return engine.PatchBatches{Batches: first, Cleaned: 1}, nil
		}})
	n.rig.check(err)
	n.rig.lose(5, n.NodeID())
}

func (c *clusterRig) expectReportedLoss(offsets string) {
	c.Helper()
	pass(30 * time.Second)
	if d := c.nodes[1].Repair().Damage.List()[0]; d.Lost.String() != offsets || !strings.Contains(d.Fixes()[0].Loss, "older values of its keys") {
		c.Fatalf("the leader reports %+v", d)
	}
	if gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{}); err != nil || !gaps.Unusable.Aborted {
		c.Errorf("%+v, %v", gaps, err)
	}
}

func TestSuspectLeaderHandsOverAndIsReplaced(t *testing.T) {
	for name, lost := range map[string]int64{"all lack the gap": 5, "all lack another offset": 6} {
		t.Run(name, func(t *testing.T) {
			withLostMarker(t, "ett", func(c *clusterRig) {
				c.loseAndAccept(5)
				restored, follower := c.nodes[1].ordersLog(), c.nodes[2].ordersLog()
				c.nodes[1].restoreInterrupted()
				c.lose(lost, 1, 2, 3)
				if _, err := c.nodes[1].acceptGap(adminwire.GapRequest{}); err == nil || !strings.Contains(err.Error(), "hands over") {
					c.Fatalf("on the suspect leader: %v", err)
				}
				pass(20 * time.Second)
				if c.nodes[1].RequestHandover(c.Context(), c.nodes[1].topic("orders")) == nil {
					c.Error("a preferred election has returned the leadership")
				}
				if gaps, err := c.nodes[2].acceptGap(adminwire.GapRequest{}); err != nil || gaps.Lost.Count() != 1 {
					c.Fatalf("on its successor: %+v, %v", gaps, err)
				}
				if pass(30 * time.Second); c.nodes[1].ordersLog() == restored || c.nodes[2].ordersLog() != follower {
					c.Error("the suspect log was not replaced from its successor")
				}
				c.expectOutcome(false)
			})
		})
	}
}

func TestLossIsReportedIfEveryReplicaIsSuspect(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		c.loseAndAccept(5)
		for _, n := range c.nodes[1:] {
			n.restoreInterrupted()
		}
		c.expectReportedLoss("5")
		pass(30 * time.Second)
		c.expectOutcome(false)
	})
}

func TestFollowerPlansNoPatchOfAnAbortedTransaction(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		c.loseAndAccept(5)
		for offset, patched := range map[int64]bool{3: true, 4: false} {
			if plan := c.nodes[2].Probe(c.nodes[2].topic("orders")).PlanIfCorrupt(offset); (len(plan.Available) > 0) != patched {
				c.Errorf("offset %d: %+v", offset, plan)
			}
			if plan := c.nodes[1].Probe(c.nodes[1].topic("orders")).PlanIfSuspect(offset); (len(plan.Available) > 0) != patched {
				c.Errorf("offset %d on a leader that waits to hand over: %+v", offset, plan)
			}
		}
	})
}

func TestRestoredLogWhoseMarkerHasExpiredIsFound(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		c.loseAndAccept(5)
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: 5, LeaderEpoch: record.Batch(c.nodes[1].stored(5)).LeaderEpoch()})
		b.SetLastOffsetDelta(0)
		expired, err := b.Build()
		c.check(err)
		c.nodes[1].overwrite(5, expired)
		c.elect("orders", 2) // a new epoch starts a check, as a restart does
		pass(2 * time.Second)
		if found := c.nodes[1].Repair().Damage.List(); !slices.ContainsFunc(found, func(d adminwire.Damage) bool { return d.From == 5 && d.State != adminwire.DamageRepaired }) {
			c.Errorf("the restored broker reports %+v", found)
		}
	})
}

func TestFirstAcceptanceNamesTheValuesThatCompactionMayHaveRemoved(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		pass(5 * time.Second)
		if d := c.nodes[1].Repair().Damage.List()[0]; !strings.Contains(d.Fixes()[0].Loss, "may already have removed") {
			c.Errorf("the leader reports %+v", d)
		}
	})
}

func TestLeaderWhoseSuccessorsCannotTakeOverHasARemedy(t *testing.T) {
	for _, lost := range []int64{4, 5} {
		withLostMarker(t, "ett", func(c *clusterRig) {
			c.loseAndAccept(5)
			c.changeResponses("broker.readable", func(response []byte) ([]byte, error) {
				return bytes.ReplaceAll(response, []byte(`"End":7`), []byte(`"End":7,"GivenUp":true`)), nil
			})
			leader := c.nodes[1]
			if lost == 5 {
				leader.restoreInterrupted()
			} else {
				c.lose(lost, 1)
				c.lose(6, 1) // in another segment, so it can be patched
			}
			pass(40 * time.Second)
			d := leader.Repair().Damage.List()[0]
			if fixes := d.Fixes(); d.Pending() || !strings.Contains(d.Remedy(), "without broker 2 or 3") || len(fixes) != 2 || !fixes[1].LosesData {
				c.Errorf("the leader reports %+v", d)
			}
			if d.From != lost || d.To != lost {
				c.Errorf("it lacks %s instead of only offset %d", d.Offsets(), lost)
			}
			c.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: leader.topic("orders").ID, Replicas: []int32{1}}}})
			c.expectReportedLoss(fmt.Sprint(lost))
		})
	}
}

// restoreCommit gives a log the original commit marker at offset 5.
func (n *rigNode) restoreCommit() {
	gap := repair.Target{OffsetRange: engine.OffsetRange{From: 5, To: 6}, Epochs: n.ordersLog().State().Epochs}
	n.overwrite(5, gap.Fill([]repair.Marker{{Offset: 5, Kind: record.ControlCommit, ProducerID: 7}}, 0))
}

func TestCompactionWaitsForTheGapCheck(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		c.loseAndAccept(5)
		healthy, restored := c.nodes[2], c.nodes[3]
		if !healthy.SpecOf(healthy.topic("orders")).HoldCompaction {
			c.Error("a log may be compacted as soon as it is open")
		}
		healthy.ordersLog().HoldCompaction(true)
		restored.restoreCommit() // a simulated disk cannot set it aside, so it is not discarded
		c.elect("orders", 2)
		pass(2 * time.Second)
		c.check(tieredRig{clusterRig: c}.alter("cleanup.policy=compact", "min.compaction.lag.ms=0"))
		pass(time.Minute)
		if h, r := healthy.ordersLog().State().Cleaned, restored.ordersLog().State().Cleaned; h == 0 || r > 0 {
			c.Errorf("the healthy log is compacted below %d, the restored one below %d", h, r)
		}
	})
}

func TestLogFromBetweenTwoAcceptancesIsNotOutdated(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		c.loseAndAccept(5)
		restored, first := c.nodes[3], c.nodes[3].stored(5)
		c.loseAndAccept(5)
		restored.overwrite(5, first)
		c.elect("orders", 2)
		pass(2 * time.Second)
		restored.restoreInterrupted()
		if got := restored.Probe(restored.topic("orders")).Suspicion(); got != repair.SuspectUndated {
			c.Errorf("its suspicion is %d", got)
		}
	})
}

func TestAcceptGapNamesRefillingReplicas(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		c.loseAndAccept(5)
		c.nodes[3].restoreInterrupted()
		c.lose(5, 1, 2)
		c.nodes[3].frames.shut() // its refill cannot end
		for _, dryRun := range []bool{true, false} {
			if gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{DryRun: dryRun}); err != nil || !slices.Equal(gaps.Refilling, []int32{3}) {
				c.Errorf("dry run %t: %+v, %v", dryRun, gaps, err)
			}
		}
	})
}

func TestRestoredLeaderServesNoAbortedTransaction(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		c.loseAndAccept(5)
		leader, beforeMarker := c.nodes[2], func(f *broker.Fetch) { f.Parts[0].BytesMax = 1 }
		leader.restoreCommit()
		c.elect("orders", 2)
		leader.Probe(nil).ForgetGapChecks()
		for range 2 { // before and after the first check
			c.expectError(leader.fetch(4, readCommitted, beforeMarker).Err, broker.ErrLogOffline)
			c.expectError(leader.ReadForUpload(leader.topic("orders"), 4), broker.ErrLogOffline)
			c.expectBatches(leader.fetch(3, readCommitted, beforeMarker), 3)
			pass(2 * time.Second)
		}
		c.elect("orders", 3)
		c.nodes[3].Probe(nil).ForgetGapChecks()
		c.check(c.nodes[3].ReadForUpload(c.nodes[3].topic("orders"), 4))
		c.expectBatches(c.nodes[3].fetch(4, readCommitted, beforeMarker), 4) // it is listed as aborted
	})
}

func TestFollowerTakesNoGapFromALessSuspectLeader(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		c.loseAndAccept(5)
		n := c.nodes[3]
		n.restoreInterrupted()
		own := n.Probe(n.topic("orders")).Suspicion()
		for _, leader := range []repair.Suspicion{own - 1, own} {
			if takes, err := n.Probe(n.topic("orders")).AnnounceGap(repair.Between(5, 6), leader); err != nil || takes != (leader == own) {
				c.Errorf("suspicion %d, the leader's %d: %t, %v", own, leader, takes, err)
			}
		}
	})
}

func TestSuspectLeaderFinishesAnAcceptanceBeforeItHandsOver(t *testing.T) {
	withRevivedLeader(t, func(c *clusterRig) {
		c.lose(6, 1, 2, 3)
		end := c.nodes[1].Probe(c.nodes[1].topic("orders")).BeginAcceptance()
		pass(3 * time.Second)
		c.expectLeader(1)
		end()
		pass(3 * time.Second)
		c.expectLeader(2)
	})
}
