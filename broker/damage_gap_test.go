package broker_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/repair"
)

// withFiveRecords commits the offsets 0 to 4 of "orders", each in its own batch.
func withFiveRecords(t *testing.T, test func(c *clusterRig)) {
	withCluster(t, func(c *clusterRig) {
		c.writeFiveRecords()
		test(c)
	})
}

func (c *clusterRig) writeFiveRecords() {
	c.commit(meta.RaiseLevel{Level: meta.LevelMax})
	for range 5 {
		c.check(c.nodes[1].send(plainRecord()).result())
	}
	settle()
}

func (n *rigNode) ordersLog() *engine.Log {
	replica, _ := n.topic("orders").Partitions[0].Log(n.NodeID())
	log, _ := n.store.Log(engine.LogID(replica.ID))
	return log
}

// lose quarantines the batch at an offset on some brokers.
func (c *clusterRig) lose(offset int64, brokers ...int32) {
	c.Helper()
	for _, id := range brokers {
		n := c.nodes[id]
		c.check(n.store.Discard(c.Context(), n.ordersLog().ID(), engine.OffsetRange{From: offset, To: offset + 1}))
	}
}

// stored returns the batch at an offset, or nil if it cannot be read.
func (n *rigNode) stored(offset int64) []byte {
	done := make(chan struct{})
	read := &engine.Read{Parts: []engine.ReadPart{{Log: n.ordersLog(), Offset: offset, BytesMax: 1, Bound: engine.BoundNext}}, BytesMax: 1,
		Done: func(*engine.Read) { close(done) }}
	n.store.Read(read)
	<-done
	defer read.Release()
	return slices.Concat(read.Parts[0].Batches...)
}

// overwrite replaces the batch at an offset. The broker does not notice that before the next leader epoch or acceptance.
func (n *rigNode) overwrite(offset int64, batch []byte) {
	n.rig.lose(offset, n.NodeID())
	_, err := n.store.Patch(n.rig.Context(), n.ordersLog().ID(), engine.Patch{Available: []engine.OffsetRange{{From: offset, To: offset + 1}},
		Fetch: func(context.Context, engine.Defect, int64) (engine.PatchBatches, error) {
			return engine.PatchBatches{Batches: batch}, nil
		}})
	n.rig.check(err)
}

func (n *rigNode) acceptGap(q adminwire.GapRequest) (adminwire.Gaps, error) {
	return n.AcceptGap(n.rig.Context(), n.topic("orders"), q)
}

// loseAndAccept makes a gap of one offset, and waits until every broker has compared its log with it.
func (c *clusterRig) loseAndAccept(offset int64) {
	c.Helper()
	c.lose(offset, 1, 2, 3)
	gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
	if c.check(err); gaps.Lost.Count() != 1 {
		c.Fatalf("gave up %v", gaps.Lost)
	}
	for _, n := range c.nodes[1:] {
		if left := n.ordersLog().Quarantined(); len(left) > 0 {
			c.Fatalf("broker %d still lacks %v", n.NodeID(), left)
		}
	}
	pass(2 * time.Second)
}

func (c *clusterRig) expectStored(offset int64, want []byte) {
	c.Helper()
	for _, n := range c.nodes[1:] {
		if got := n.stored(offset); len(want) == 0 || !slices.Equal(got, want) {
			c.Errorf("broker %d has %x at offset %d, want %x", n.NodeID(), got, offset, want)
		}
	}
}

// expectGivenUp checks that only one broker has found an outdated batch. A simulated disk cannot set it aside.
func (c *clusterRig) expectGivenUp(id int32, offset int64) {
	c.Helper()
	for _, n := range c.nodes[1:] {
		found := slices.DeleteFunc(n.Repair().Damage.List(), func(d adminwire.Damage) bool { return d.State == adminwire.DamageRepaired })
		if n.NodeID() != id && len(found) > 0 || n.NodeID() == id && (len(found) != 1 || !found[0].GivenUp || found[0].From != offset || n.stored(offset) == nil) {
			c.Errorf("broker %d reports %+v", n.NodeID(), found)
		}
	}
}

func TestRecordsOfAGapAreNeitherServedNorCopied(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		leader := c.nodes[1]
		original := leader.stored(2)
		c.loseAndAccept(2)
		replacement := leader.stored(2)
		leader.overwrite(2, original)
		c.expectError(leader.fetch(2).Err, broker.ErrLogOffline)
		c.expectBatches(leader.fetch(3), 3, 4)

		c.lose(2, 2) // the leader is the first source
		pass(2 * time.Second)
		if got := c.nodes[2].stored(2); !slices.Equal(got, replacement) {
			c.Errorf("the patch has stored %x", got)
		}
		c.elect("orders", 2)
		pass(3 * time.Second)
		c.expectGivenUp(1, 2)
	})
}

func TestSecondAcceptanceReplacesTheFirst(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.loseAndAccept(2)
		first := c.nodes[1].stored(2)
		c.loseAndAccept(2)
		c.nodes[3].overwrite(2, first)
		c.loseAndAccept(4)
		pass(2 * time.Second)
		c.expectGivenUp(3, 2)
	})
}

// storeTransactions stores a record at offset 0, its commit marker at 1, a record of an open transaction at 2 and a gap batch at 3.
func (c *clusterRig) storeTransactions() {
	epoch := c.nodes[1].topic("orders").Partitions[0].LeaderEpoch
	commit := repair.Marker{Offset: 1, Kind: record.ControlCommit, ProducerID: 7}
	for _, n := range c.nodes[1:] {
		for offset := range int64(4) {
			batch := oneRecord(record.BuilderOptions{BaseOffset: offset, LeaderEpoch: epoch, Idempotent: true, Transactional: true, ProducerID: 7})
			if offset%2 == 1 {
				target := repair.Target{OffsetRange: engine.OffsetRange{From: offset, To: offset + 1}, Epochs: n.ordersLog().State().Epochs}
				batch = target.Fill([]repair.Marker{commit}, 1)
			}
			n.overwrite(offset, batch)
		}
	}
}

func TestLostMarkerIsReplacedAlthoughMemoryHasIt(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.storeTransactions()
		c.loseAndAccept(1)
		if kind, _, isMarker := record.Batch(c.nodes[1].stored(1)).Marker(); !isMarker || kind != record.ControlCommit {
			t.Error("the gap has no commit marker")
		}
	})
}

// Compaction may have applied the first markers to a replica, so other ones would make the replicas differ.
func TestSecondAcceptanceKeepsTheMarkersOfTheFirst(t *testing.T) {
	for name, lost := range map[string][]int64{"the commit": {1}, "the commit and a later offset": {1, 2}, "no marker": {3}} {
		t.Run(name, func(t *testing.T) {
			withFiveRecords(t, func(c *clusterRig) {
				leader := c.nodes[1]
				topic := leader.topic("orders")
				epoch := topic.Partitions[0].LeaderEpoch
				c.storeTransactions()
				c.commit(meta.RecordGaps{Topic: topic.ID, Markers: []meta.GapMarker{{Offset: 1, Commit: true, ProducerID: 7}},
					Gaps: []meta.Gap{{From: 1, To: 2, Epoch: epoch, Acceptance: 1}, {From: 3, To: 4, Epoch: epoch, Acceptance: 1}}})
				settle()
				for _, offset := range lost {
					c.lose(offset, 1, 2, 3)
				}
				_, err := leader.acceptGap(adminwire.GapRequest{})
				c.check(err)
				got := []byte("-----")
				for offset := range got {
					if kind, _, isMarker := record.Batch(leader.stored(int64(offset))).Marker(); isMarker {
						got[offset] = "ac"[kind]
					}
				}
				if recorded := leader.topic("orders").Partitions[0].GapMarkers; string(got) != "-c---" || len(recorded) != 1 {
					c.Errorf("the log has the markers %s and the metadata %v", got, recorded)
				}
			})
		})
	}
}

// recordMarker records a gap of one offset that has a commit marker.
func (c *clusterRig) recordMarker(offset int64) {
	topic := c.nodes[1].topic("orders")
	c.commit(meta.RecordGaps{Topic: topic.ID, Markers: []meta.GapMarker{{Offset: offset, Commit: true, ProducerID: 7}},
		Gaps: []meta.Gap{{From: offset, To: offset + 1, Epoch: topic.Partitions[0].LeaderEpoch, Acceptance: 1}}})
}

func TestMarkersOfAGapDoNotOutliveATruncation(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.recordMarker(5)
		c.elect("orders", 2)
		c.elect("orders", 1)
		c.check(c.nodes[1].send(plainRecord()).result())
		settle()
		if c.loseAndAccept(5); record.Batch(c.nodes[1].stored(5)).Control() {
			t.Error("the new gap has the old marker")
		}
	})
}

func TestGapIsAcceptedOnceByTwoCommands(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.lose(2, 1, 2, 3)
		c.nodes[3].calls.shut()
		var commands sync.WaitGroup
		var gaps [2]adminwire.Gaps
		var errs [2]error
		for i := range gaps {
			commands.Go(func() { gaps[i], errs[i] = c.nodes[1].acceptGap(adminwire.GapRequest{}) })
		}
		settle()
		c.nodes[3].calls.open()
		commands.Wait()
		pass(2 * time.Second)
		if c.check(errors.Join(errs[:]...)); gaps[0].Lost.Count()+gaps[1].Lost.Count() != 1 {
			c.Errorf("gave up %v", gaps)
		}
		c.expectStored(2, c.nodes[1].stored(2))
	})
}

// changeResponses applies change to the responses of one peer method.
func (c *clusterRig) changeResponses(method string, change func([]byte) ([]byte, error)) {
	c.responding.Store(new(func(called string, response []byte) ([]byte, error) {
		if called != method {
			return response, nil
		}
		return change(response)
	}))
}

func (c *clusterRig) failCalls(method string) {
	c.changeResponses(method, func([]byte) ([]byte, error) { return nil, errors.New("injected") })
}

func TestGapIsAcceptedOnlyIfItIsCertain(t *testing.T) {
	for name, x := range map[string]struct {
		prepare func(c *clusterRig)
		request adminwire.GapRequest
		message string
		lost    string
	}{
		"a dry run":          {func(*clusterRig) {}, adminwire.GapRequest{DryRun: true}, "", "2"},
		"other offsets":      {func(*clusterRig) {}, adminwire.GapRequest{Within: adminwire.Spans{{First: 3, Last: 4}}}, "more than 3-4", "2"},
		"a broker is silent": {func(c *clusterRig) { c.nodes[3].calls.shut() }, adminwire.GapRequest{}, "does not respond", ""},
		"a follower is not compared": {func(c *clusterRig) {
			c.nodes[3].frames.shut()
			c.elect("orders", 2)
			c.elect("orders", 1)
		}, adminwire.GapRequest{}, "still being compared", ""},
		"a copy cannot be fetched": {func(c *clusterRig) {
			c.failCalls("broker.range")
			c.lose(1, 1)
		}, adminwire.GapRequest{}, "cannot repair", ""},
		"a replica cannot set records aside": {func(c *clusterRig) { c.failCalls("broker.trimmed") }, adminwire.GapRequest{}, "cannot set them aside", "2"},
		"a witness is silent":                {func(c *clusterRig) { c.failCalls("broker.outcomes") }, adminwire.GapRequest{}, "may know the outcome", "2"},
		"the metadata does not change": {func(c *clusterRig) {
			c.recordingGaps.Store(new(func(meta.Command) (meta.Result, error) { return nil, context.DeadlineExceeded }))
		}, adminwire.GapRequest{}, "cannot record the gap", "2"},
		"the leader changes": {func(c *clusterRig) {
			c.recordingGaps.Store(new(func(command meta.Command) (meta.Result, error) {
				c.depose(c.nodes[1])
				return c.Propose(c.Context(), command)
			}))
		}, adminwire.GapRequest{}, broker.ErrNotLeader.Error(), "2"},
		"the leader is deposed": {func(c *clusterRig) { c.depose(c.nodes[1]) }, adminwire.GapRequest{}, broker.ErrNotLeader.Error(), ""},
	} {
		t.Run(name, func(t *testing.T) {
			withFiveRecords(t, func(c *clusterRig) {
				c.lose(2, 1, 2, 3)
				x.prepare(c)
				gaps, err := c.nodes[1].acceptGap(x.request)
				if (err == nil) != (x.message == "") || err != nil && !strings.Contains(err.Error(), x.message) || gaps.Lost.String() != x.lost {
					c.Errorf("offsets %q: %v", gaps.Lost, err)
				}
				if c.nodes[1].stored(2) != nil || len(c.nodes[2].topic("orders").Partitions[0].Gaps) > 0 {
					c.Error("the offset was given up")
				}
			})
		})
	}
}

func TestAcceptGapRepairsWhatAReplicaHas(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		original := c.nodes[1].stored(1)
		c.lose(1, 1, 2)
		c.loseAndAccept(3)
		c.expectStored(1, original)
	})
}

func TestFormerLeaderFillsNoGap(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.lose(2, 1, 2, 3)
		c.recordingGaps.Store(new(func(command meta.Command) (meta.Result, error) {
			defer c.elect("orders", 2)
			return c.Propose(c.Context(), command)
		}))
		_, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
		if c.expectError(err, broker.ErrNotLeader); c.nodes[1].stored(2) != nil {
			c.Error("the follower has filled the gap")
		}
	})
}

func TestAcceptGapFailsIfTheGapRemains(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.lose(2, 1, 2, 3)
		c.recordingGaps.Store(new(func(command meta.Command) (meta.Result, error) {
			c.lose(4, 1) // the segment cannot be rewritten without it
			c.failCalls("broker.range")
			return c.Propose(c.Context(), command)
		}))
		if _, err := c.nodes[1].acceptGap(adminwire.GapRequest{}); err == nil || !strings.Contains(err.Error(), "more records have become unreadable") {
			c.Errorf("error %v", err)
		}
	})
}

func TestAcceptGapFailsIfARepairFails(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.failCalls("broker.range")
		c.lose(2, 1)
		_, err := c.nodes[1].acceptGap(adminwire.GapRequest{})
		c.expectError(err, broker.ErrLogOffline)
	})
}

// No repair fetches offset 1, because its segment cannot be rewritten without offset 2.
func TestGapIncludesWhatACopyOnlySeemsToHave(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.changeResponses("broker.range", func(response []byte) ([]byte, error) {
			record.Batch(response[8:]).SetBaseOffset(77)
			return response, nil
		})
		c.lose(2, 1, 2, 3)
		c.lose(1, 1, 3)
		gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{DryRun: true})
		pass(5 * time.Second)
		if d := c.nodes[1].Repair().Damage.List(); err != nil || gaps.Lost.String() != "1-2" || len(d) != 1 || d[0].Lost.String() != "1-2" {
			c.Errorf("%+v, %v; status has %+v", gaps, err, d)
		}
	})
}

func TestReplicaWithOtherRecordsIsNamedBeforeAGap(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.changeResponses("broker.range", func(response []byte) ([]byte, error) {
			record.Batch(response[8:]).SetBaseOffset(77)
			return response, nil
		})
		c.lose(2, 1, 3)
		gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{DryRun: true})
		if c.check(err); gaps.Lost.String() != "2" || !slices.Equal(gaps.Unusable.Brokers, []int32{2}) {
			c.Errorf("%+v", gaps)
		}
		pass(5 * time.Second)
		if d := c.nodes[1].Repair().Damage.List(); len(d) != 1 || !strings.Contains(d[0].Remedy(), "No copy can supply offsets 2") || !strings.Contains(d[0].Fixes()[0].Loss, "Broker 2 may have") {
			c.Errorf("%+v", d)
		}
	})
}

// The sources claim a compaction, and then supply batches from before it.
func TestPatchChecksTheCompactionOfItsBatches(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.commit(meta.RecordCompaction{Partitions: []meta.PartitionDeletion{{Topic: c.nodes[1].topic("orders").ID, Deletion: meta.Deletion{Offset: 3}}}})
		c.changeResponses("broker.readable", func(response []byte) ([]byte, error) {
			return bytes.ReplaceAll(response, []byte(`"Committed"`), []byte(`"Cleaned":3,"Committed"`)), nil
		})
		c.lose(0, 1)
		pass(3 * time.Second)
		if d := c.nodes[1].Repair().Damage.List(); len(d) != 1 || !strings.Contains(d[0].Error, "compaction has moved on") {
			c.Errorf("%+v", d)
		}
	})
}

func TestRangesAndOutcomesComeOnlyFromComparedReplicas(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.nodes[3].frames.shut()
		c.elect("orders", 2)
		topic := c.nodes[2].topic("orders")
		query, err := json.Marshal(map[string]any{"Topic": [16]byte(topic.ID), "To": 1, "LeaderEpoch": topic.Partitions[0].LeaderEpoch})
		c.check(err)
		for id, compared := range map[int32]bool{1: true, 3: false} {
			_, err := c.nodes[id].ServePeerCall(c.Context(), 2, "broker.range", query)
			witness, _ := c.nodes[id].ServePeerCall(c.Context(), 2, "broker.outcomes", query)
			if (err == nil) != compared || bytes.Contains(witness, []byte("End")) != compared {
				c.Errorf("broker %d: %v, witness %s", id, err, witness)
			}
		}
	})
}

// recordGap changes only the metadata, as if every replica were restored from before the acceptance.
func (c *clusterRig) recordGap(name string, from, to int64) {
	topic := c.nodes[1].topic(name)
	c.commit(meta.RecordGaps{Topic: topic.ID, Gaps: []meta.Gap{{From: from, To: to, Epoch: topic.Partitions[0].LeaderEpoch, Acceptance: 1}}})
}

func TestGapSparesTheRecordsOfLaterEpochs(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.recordGap("orders", 4, 10)
		c.elect("orders", 2)
		c.check(c.nodes[2].send(plainRecord()).result())
		pass(2 * time.Second)
		c.expectBatches(c.nodes[2].fetch(5), 5)
		if d := c.nodes[2].Repair().Damage.List(); len(d) != 1 || d[0].From != 4 || d[0].To != 4 {
			c.Errorf("%+v", d)
		}
	})
}

func TestCoordinatorLoadsNoRecordOfAGap(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		n := c.coordinateGroups(1)
		_, err := broker.AskGroup[*group.OffsetCommitted](c.Context(), n.Broker, "group", n.offsetCommit(5))
		c.check(err)
		c.recordGap(meta.OffsetsTopic, 0, 10)
		c.elect(meta.OffsetsTopic, 2)
		if offset, err := c.nodes[2].committedOffset(); err == nil {
			c.Errorf("the committed offset is %d", offset)
		}
	})
}

func TestRecordsOfAGapAreNotUploaded(t *testing.T) {
	withTieredCluster(t, meta.LevelMax, func(c tieredRig) {
		c.recordGap("orders", 3, 4)
		c.check(c.alter("segment.ms=1"))
		c.check(c.nodes[1].send(plainRecord()).result())
		if pass(20 * time.Second); c.remote().End != 3 {
			c.Errorf("tiered storage ends at %d", c.remote().End)
		}
	})
}

// One replica has the marker of a gap as its last record, and the other was restored with the original record.
func TestMarkerOfAGapStartsNoDispute(t *testing.T) {
	for name, restored := range map[string]int32{"the leader is restored": 1, "the follower is restored": 3} {
		t.Run(name, func(t *testing.T) {
			withFiveRecords(t, func(c *clusterRig) {
				original := c.nodes[1].stored(4)
				c.recordMarker(4)
				c.loseAndAccept(4)
				c.nodes[restored].overwrite(4, original)
				c.fence(3)
				c.elect("orders", 2)
				c.nodes[3].frames.shut()
				c.elect("orders", 1)
				c.heal()
				c.check(c.nodes[1].send(plainRecord()).result())
				pass(5 * time.Second)
				if p := c.nodes[1].topic("orders").Partitions[0]; len(p.Disputes)+len(p.Reviews) > 0 {
					t.Errorf("disputes %v, reviews %v", p.Disputes, p.Reviews)
				}
				c.expectStored(5, c.nodes[1].stored(5))
			})
		})
	}
}
