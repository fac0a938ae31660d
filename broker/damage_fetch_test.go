package broker_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/broker/internal/repairer"
	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/replication/repair"
)

// duringRead runs a function when its user waits for the engine.
type duringRead struct {
	context.Context
	run func()
}

func (c duringRead) Done() <-chan struct{} {
	c.run()
	return c.Context.Done()
}

// changeRole bypasses replication and the metadata.
func (n *rigNode) changeRole(change func(*engine.Role)) {
	role := n.ordersLog().State().Role
	change(&role)
	n.store.SetRole(n.ordersLog(), role)
	synctest.Wait()
}

func TestPatchChecksACompactionThatFollowedItsPlan(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		n := c.nodes[3]
		n.changeRole(func(r *engine.Role) { r.Cleaned = 4 })
		if err := n.Probe(n.topic("orders")).FetchIfCorrupt(n.defect(2), nil); err == nil || !strings.Contains(err.Error(), "compaction has moved on") {
			c.Errorf("error %v", err)
		}
	})
}

func TestServedRangeDescribesTheLogAsItWasRead(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		n := c.nodes[3]
		topic := n.topic("orders")
		epoch := topic.Partitions[0].LeaderEpoch
		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		_, err := n.Probe(topic).ServeRange(ctx, 5, epoch)
		c.expectError(err, broker.ErrOffsetOutOfRange)

		compacting := duringRead{c.Context(), sync.OnceFunc(n.restoreInterrupted)}
		for cleaned := range int64(2) {
			if got, err := n.Probe(topic).ServeRange(compacting, 2, epoch); err != nil || got.Cleaned != cleaned || !slices.Equal(got.Batches, n.stored(2)) {
				c.Errorf("got %+v, %v; want one batch, compacted below %d", got, err, cleaned)
			}
		}

		n.frames.shut()
		for _, change := range []func(*engine.Role){func(r *engine.Role) { r.Cursor++ }, func(r *engine.Role) { r.Matched = false }} {
			_, err = n.Probe(topic).ServeRange(duringRead{c.Context(), sync.OnceFunc(func() { n.changeRole(change) })}, 2, epoch)
			c.expectError(err, repairer.ErrNotMatched)
		}
		_, err = n.Probe(topic).ServeRange(c.Context(), 2, broker.LeaderEpochAny)
		c.expectError(err, repairer.ErrNotMatched)
	})
}

func (n *rigNode) defect(offset int64) engine.Defect {
	return engine.Defect{OffsetRange: engine.OffsetRange{From: offset, To: offset + 1}, Epochs: slices.Clone(n.ordersLog().State().Epochs), File: "unknown"}
}

func TestTieredStorageIsRejectedOnlyForOtherRecords(t *testing.T) {
	var segments valve
	broker.WrapRemoteStores(t, func(store objstore.Store) objstore.Store { return slowStore{store, &segments} })
	withTieredCluster(t, meta.LevelMax, func(c tieredRig) {
		n, offsets := c.nodes[1], repair.Between(1, 2)
		topic, defect, rejected := n.topic("orders"), n.defect(1), map[int32]repair.Ranges{2: offsets, 3: offsets}
		segments.shut()
		err := n.Probe(topic).FetchIfCorrupt(defect, rejected)
		segments.open()
		c.expectError(err, repairer.ErrStoreAbsent)
		pass(10 * time.Second)
		c.check(n.Probe(topic).FetchIfCorrupt(defect, rejected))
		defect.Epochs[len(defect.Epochs)-1].Epoch++
		if c.expectError(n.Probe(topic).FetchIfCorrupt(defect, rejected), repair.ErrMismatch); !slices.Equal(rejected[repair.Store], offsets) {
			c.Errorf("rejected %v", rejected)
		}
	})
}

func TestPatchWaitsUntilAnIntactBatchIsSetAside(t *testing.T) {
	const limit = "ringlog.salvage.max.bytes"
	withConfiguredCluster(t, map[int32]map[string]string{2: {limit: "1073741824"}, 3: {limit: "1"}}, func(c *clusterRig) {
		c.writeFiveRecords()
		for id, want := range map[int32]string{2: "divergence [2,3) accepted=false", 3: ""} {
			n := c.nodes[id]
			n.writeMislabeled(2, 6, true)
			if err := n.Probe(n.topic("orders")).FetchIfCorrupt(n.defect(2), nil); (err == nil) != (want != "") {
				c.Errorf("broker %d: error %v", id, err)
			}
			n.expectRefillSalvage(want)
		}
	})
}

func TestReplacementAndUncommittedPatchesAreLastResorts(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		n, tried := c.nodes[1], repair.Between(2, 3)
		expect := func(p repairer.RepairProgress, replace, uncommitted bool) {
			c.Helper()
			if r, u := n.Probe(n.topic("orders")).JudgeIfCorrupt(2, p); r != replace || u != uncommitted {
				c.Errorf("%+v: replace %t, uncommitted %t", p, r, u)
			}
		}
		pass(time.Second)
		expect(repairer.RepairProgress{Stalled: time.Minute, Tried: tried}, true, false)
		expect(repairer.RepairProgress{Stalled: time.Minute, Tried: tried, Running: true}, false, false)
		expect(repairer.RepairProgress{Stalled: time.Minute}, false, false)
		expect(repairer.RepairProgress{Tried: tried}, false, false)
		c.lose(4, 2, 3)
		expect(repairer.RepairProgress{}, false, false)
		expect(repairer.RepairProgress{Stalled: time.Minute}, false, true)
	})
}
