package broker_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/repair"
)

// withLostMarker has a compacted topic with a transaction's batch at offset 4. Offset 5 is lost, and no follower is
// a witness. forms has a letter for each broker: the batch is (t)ransactional, or compaction has made it (p)lain or (e)mpty.
func withLostMarker(t *testing.T, forms string, test func(c *clusterRig)) {
	withFiveRecords(t, func(c *clusterRig) {
		c.loseMarker(forms)
		test(c)
	})
}

func (c *clusterRig) loseMarker(forms string) {
	for _, n := range c.nodes[1:] {
		n.overwrite(4, n.stored(4)) // begins a new segment
	}
	for range 2 {
		c.check(c.nodes[1].send(plainRecord()).result())
	}
	c.check(tieredRig{clusterRig: c}.alter("cleanup.policy=compact", "min.compaction.lag.ms=86400000"))
	settle()
	c.lose(5, 1, 2, 3)
	for i, n := range c.nodes[1:] {
		n.storeForm(forms[i])
	}
	c.changeResponses("broker.outcomes", func(response []byte) ([]byte, error) {
		return bytes.ReplaceAll(response, []byte(`"End":7`), []byte(`"End":0`)), nil
	})
}

func (n *rigNode) storeForm(form byte) {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: 4, LeaderEpoch: record.Batch(n.stored(4)).LeaderEpoch(), Idempotent: true, ProducerID: 7, Transactional: form == 't'})
	if form == 'e' {
		b.SetLastOffsetDelta(0)
	} else {
		b.Append(1, []byte("key"), []byte("value"))
	}
	batch, err := b.Build()
	n.rig.check(err)
	n.overwrite(4, batch)
}

// expectOutcome checks whether read_committed consumers get the record at offset 4, and that they can pass it.
func (c *clusterRig) expectOutcome(committed bool) {
	c.Helper()
	for _, n := range c.nodes[1:] {
		c.elect("orders", n.NodeID())
		c.expectBatches(n.fetch(6, readCommitted), 6)
		if got := record.Batch(n.stored(4)).RecordCount() > 0 && len(n.ordersLog().Aborted(nil, 4, 5)) == 0; got != committed {
			c.Errorf("on broker %d the record is committed: %t", n.NodeID(), got)
		}
	}
}

func TestGapFollowsWhatAnyReplicaHasCompacted(t *testing.T) {
	for forms, committed := range map[string]bool{"ttp": true, "ptt": true, "ett": false} {
		t.Run(forms, func(t *testing.T) {
			withLostMarker(t, forms, func(c *clusterRig) {
				follower := c.nodes[2].ordersLog()
				gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
				if c.check(err); (len(gaps.Aborted) == 0) != committed {
					c.Errorf("the command aborts %v", gaps.Aborted)
				}
				if c.expectOutcome(committed); c.nodes[2].ordersLog() != follower {
					c.Error("the follower's log was replaced")
				}
			})
		})
	}
}

func TestGapNeedsTheBatchesOfEveryCompactedReplica(t *testing.T) {
	withLostMarker(t, "ttp", func(c *clusterRig) {
		c.failCalls("broker.range")
		if _, err := c.nodes[1].acceptGap(adminwire.GapRequest{}); err == nil || !strings.Contains(err.Error(), "cannot read the transactions") {
			c.Errorf("error %v", err)
		}
	})
}

func TestRestoredCompactedReplicaTakesTheOutcomeOfAGap(t *testing.T) {
	for name, x := range map[string]struct {
		forms    string
		restored int32
		form     byte
	}{"a follower had committed": {"ett", 3, 'p'}, "the leader had committed": {"ett", 1, 'p'}, "the gap has no marker": {"eee", 3, 't'}} {
		t.Run(name, func(t *testing.T) {
			withLostMarker(t, x.forms, func(c *clusterRig) {
				_, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
				c.check(err)
				pass(2 * time.Second)
				c.nodes[x.restored].storeForm(x.form)
				c.lose(5, x.restored) // as after it has found the original marker
				if _, err := c.nodes[1].acceptGap(adminwire.GapRequest{}); (err != nil) != (x.restored == 1) {
					c.Errorf("error %v", err)
				}
				pass(20 * time.Second)
				c.expectOutcome(false)
			})
		})
	}
}

func TestCompactedGapWaitsForAnIntactReplica(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		_, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
		c.check(err)
		pass(2 * time.Second)
		c.lose(0, 1, 2, 3)
		c.lose(5, 3)
		if pass(20 * time.Second); c.nodes[3].stored(5) != nil {
			c.Error("the patch has not waited for an intact replica")
		}
		_, err = c.nodes[1].acceptGap(adminwire.GapRequest{})
		c.check(err)
		pass(20 * time.Second)
		c.expectStored(5, c.nodes[1].stored(5))
	})
}

func TestGapTakesNoOutcomeFromBatchesThatWereGivenUp(t *testing.T) {
	withLostMarker(t, "eee", func(c *clusterRig) {
		_, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
		c.check(err)
		pass(2 * time.Second)
		epoch := c.nodes[1].topic("orders").Partitions[0].LeaderEpoch
		c.nodes[3].overwrite(5, oneRecord(record.BuilderOptions{BaseOffset: 5, LeaderEpoch: epoch, Idempotent: true, Transactional: true, ProducerID: 8}))
		c.lose(6, 1, 2, 3)
		if gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{DryRun: true}); err != nil || len(gaps.Aborted) > 0 {
			c.Errorf("%+v, %v", gaps, err)
		}
	})
}

func TestGapReadsEveryResponseOfACompactedReplica(t *testing.T) {
	withLostMarker(t, "ttp", func(c *clusterRig) {
		c.changeResponses("broker.range", func(response []byte) ([]byte, error) {
			return response[:8+record.Batch(response[8:]).SizeBytes()], nil
		})
		_, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
		c.check(err)
		c.expectOutcome(true)
	})
}

func TestGapFollowsACompactionUnderAnEarlierPolicy(t *testing.T) {
	withLostMarker(t, "ttp", func(c *clusterRig) {
		c.check(tieredRig{clusterRig: c}.alter("cleanup.policy=delete", "retention.ms=-1"))
		c.commit(meta.RecordCompaction{Partitions: []meta.PartitionDeletion{{Topic: c.nodes[1].topic("orders").ID, Deletion: meta.Deletion{Offset: 1}}}})
		_, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
		c.check(err)
		c.expectOutcome(true)
	})
}

func TestGapHasAMarkerAlthoughTheLeaderHasSeenNoTransaction(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.check(c.nodes[1].send(plainRecord()).result())
		c.check(tieredRig{clusterRig: c}.alter("cleanup.policy=compact", "min.compaction.lag.ms=86400000"))
		settle()
		c.nodes[3].storeForm('t')
		if c.loseAndAccept(5); !record.Batch(c.nodes[3].stored(5)).Control() {
			c.Error("the gap has no marker")
		}
	})
}

// The gap has no marker, because every replica had compacted the transaction. No replica is intact.
func TestRestoredTransactionIsDecidedWithoutAnIntactReplica(t *testing.T) {
	for name, restored := range map[string][]int32{"leader": {1}, "follower": {3}, "all": {1, 2, 3}, "follower, unrecorded": {3}, "all, unrecorded": {1, 2, 3}} {
		t.Run(name, func(t *testing.T) {
			withLostMarker(t, "ppp", func(c *clusterRig) {
				_, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
				c.check(err)
				pass(2 * time.Second)
				if !strings.HasSuffix(name, "unrecorded") {
					c.commit(meta.RecordCompaction{Partitions: []meta.PartitionDeletion{{Topic: c.nodes[1].topic("orders").ID, Deletion: meta.Deletion{Offset: 5}}}})
				}
				marker := repair.Target{OffsetRange: engine.OffsetRange{From: 5, To: 6}, Epochs: c.nodes[1].ordersLog().State().Epochs}.
					Fill([]repair.Marker{{Offset: 5, Kind: record.ControlCommit, ProducerID: 7}}, 0)
				for _, id := range restored {
					c.nodes[id].storeForm('t')
					c.nodes[id].overwrite(5, marker)
				}
				c.lose(5, restored...)
				c.lose(0, 1, 2, 3)
				if pass(20 * time.Second); c.nodes[restored[0]].stored(5) != nil {
					c.Error("the restored log has taken a gap without its marker")
				}
				dryRun := name == "leader" // a simulated disk cannot set the followers' gap aside
				gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{Within: c.nodes[1].Repair().Damage.List()[0].Lost, DryRun: dryRun})
				c.check(err)
				if len(gaps.Aborted) > 0 {
					c.Errorf("the command aborts %v", gaps.Aborted)
				}
				if pass(20 * time.Second); !dryRun {
					c.expectOutcome(true)
				} else if gaps.Lost.Count() != 2 {
					c.Errorf("the command gives up %v", gaps.Lost)
				}
			})
		})
	}
}

func TestGapDoesNotWaitForAReplacementFromRejectedReplicas(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		original := c.nodes[1].stored(0) // a patch is tried only if no uncompacted batch precedes the gap
		c.loseAndAccept(0)
		c.nodes[2].overwrite(0, original)
		c.nodes[3].overwrite(0, original)
		c.lose(0, 1)
		pass(20 * time.Second)
		c.check(tieredRig{clusterRig: c}.alter("cleanup.policy=compact", "min.compaction.lag.ms=86400000"))
		pass(20 * time.Second)
		if gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{DryRun: true}); err != nil || gaps.Lost.Count() != 1 {
			c.Errorf("%+v, %v", gaps, err)
		}
	})
}

func TestSecondAcceptanceOfAFullGap(t *testing.T) {
	for producer, fits := range map[int64]bool{7: true, 8: false} {
		withLostMarker(t, "ett", func(c *clusterRig) {
			topic := c.nodes[1].topic("orders")
			c.commit(meta.RecordGaps{Topic: topic.ID, Gaps: []meta.Gap{{From: 5, To: 6, Epoch: topic.Partitions[0].LeaderEpoch, Acceptance: 1}},
				Markers: []meta.GapMarker{{Offset: 5, ProducerID: producer}}})
			_, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
			if (err == nil) != fits || !fits && !strings.Contains(err.Error(), "topic trim") {
				c.Errorf("with the marker of producer %d: %v", producer, err)
			}
		})
	}
}

// The new log would get the records, quarantine them and be replaced again.
func TestNoRefillFromALeaderThatKeepsTheRecordsOfAGap(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.check(tieredRig{clusterRig: c}.alter("cleanup.policy=compact", "min.compaction.lag.ms=86400000"))
		original := c.nodes[1].stored(2)
		c.loseAndAccept(2)
		c.nodes[2].overwrite(2, original) // a simulated disk cannot set it aside
		c.elect("orders", 2)
		pass(2 * time.Second)
		follower := c.nodes[3].ordersLog()
		c.lose(2, 3)
		if pass(30 * time.Second); c.nodes[3].ordersLog() != follower {
			c.Error("the follower's log was replaced")
		}
	})
}

// A replica has the gap and the compacted record after a second acceptance, or after a patch as the last resort.
func TestTransactionThatAGapAbortedIsNeitherServedNorCopied(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		c.loseAndAccept(5)
		c.nodes[2].storeForm('p')
		c.lose(4, 1, 3)
		c.elect("orders", 2)
		pass(30 * time.Second)
		if c.nodes[1].stored(4) != nil {
			c.Error("a repair has copied the record")
		}
		if got := c.nodes[2].fetch(4, readCommitted); got.Err == nil {
			c.Error("the record is served")
		}
		if found := c.nodes[2].Repair().Damage.List(); !slices.ContainsFunc(found, func(d adminwire.Damage) bool { return d.GivenUp && d.From == 4 }) { // a simulated disk cannot set it aside
			c.Errorf("the broker reports %+v", found)
		}
	})
}

// The transaction is open, so the first acceptance writes no marker. The second has no witness.
func TestSecondAcceptanceKeepsATransactionWithoutAMarker(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		for _, witness := range []string{`{"End":7,"Open":{"7":4}}`, `{}`} {
			c.changeResponses("broker.outcomes", func([]byte) ([]byte, error) { return []byte(witness), nil })
			if gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{}); err != nil || gaps.Lost.Count() != 1 || len(gaps.Aborted) > 0 {
				c.Fatalf("with the witness %s: %+v, %v", witness, gaps, err)
			}
			pass(2 * time.Second)
			c.lose(5, 1, 2, 3)
		}
	})
}

// withRevivedLeader has a leader that has compacted an aborted transaction as committed, and has quarantined its batch.
func withRevivedLeader(t *testing.T, test func(c *clusterRig)) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		c.loseAndAccept(5)
		c.nodes[1].storeForm('p')
		c.lose(4, 1)
		test(c)
	})
}

// The followers seem unable to catch up, so the leader cannot hand over. Only the batch keeps it suspect.
func TestPatchKeepsTheBatchOfAnAbortedTransaction(t *testing.T) {
	withRevivedLeader(t, func(c *clusterRig) {
		restored := c.nodes[1].ordersLog()
		c.changeResponses("broker.readable", func(response []byte) ([]byte, error) {
			return bytes.ReplaceAll(response, []byte(`"End":7,"Quarantined":[{"From":6`), []byte(`"End":6,"Quarantined":[{"From":6`)), nil
		})
		c.lose(6, 1, 2, 3) // in another segment
		pass(30 * time.Second)
		if gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{}); err != nil || gaps.Lost.String() != "6" || gaps.Unusable.Aborted {
			c.Fatalf("%+v, %v", gaps, err)
		}
		if pass(30 * time.Second); c.nodes[1].ordersLog() == restored {
			c.Error("the leader's log was not replaced")
		}
		c.expectOutcome(false)
	})
}

func TestLossOfOlderValuesIsReported(t *testing.T) {
	withRevivedLeader(t, func(c *clusterRig) {
		c.lose(4, 2, 3)
		c.expectReportedLoss("4")
	})
}

func TestFollowerThatHasWaitedForTheOperatorIsPatched(t *testing.T) {
	withLostMarker(t, "ett", func(c *clusterRig) {
		follower := c.nodes[2].ordersLog()
		pass(30 * time.Second)
		c.changeResponses("broker.range", func(response []byte) ([]byte, error) {
			if len(c.nodes[1].ordersLog().Quarantined()) == 0 { // the patch is slow, and so is the next verdict
				c.nodes[1].calls.shut()
				time.AfterFunc(2*time.Second, c.nodes[1].calls.open)
				<-time.After(2 * time.Second)
			}
			return response, nil
		})
		_, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
		c.check(err)
		if pass(5 * time.Second); c.nodes[2].ordersLog() != follower {
			c.Error("the follower's log was replaced")
		}
	})
}

func TestCompactedLogThatLacksAGapPrefersARefill(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.check(tieredRig{clusterRig: c}.alter("cleanup.policy=compact", "min.compaction.lag.ms=86400000"))
		c.loseAndAccept(0) // no batch precedes it, so the plan allows a patch
		old := c.nodes[3].ordersLog()
		c.lose(0, 3)
		if pass(15 * time.Second); c.nodes[3].ordersLog() == old {
			c.Error("the log was not replaced")
		}
	})
}
