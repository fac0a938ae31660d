package costtest

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/engine/disk/backend"
	"ringlog/record"
	"ringlog/test/kit/ringlogtest"
)

func TestMain(m *testing.M) { ringlogtest.Main(m) }

// periodic are the sites whose cost is bounded per second, whatever the load. A slow machine would charge it to requests.
var periodic = []string{
	"raftctl.", "cluster.", "cluster/rpc.", "cluster/peer.(*Caller).", "cluster/peer.ReadFrame", // heartbeats
	"internal/base/stages.(*Recorder).count", "internal/base/stages.(*Recorder).add", // samples and the first slow requests
	"internal/base/stalls.", "internal/base/stages.(*Recorder).Take", "internal/base/stages.(*Recorder).notify",
	"engine.(*watermark).look", "engine/disk/internal/system.FreeSpace", "engine/disk/uring.(*helper).work", "engine/disk/uring.(*Disk).begin", // statfs
	"broker/internal/repairer.(*DamageWatch).watchDamage", "broker/internal/repairer.(*rangeRepairs).keep", "internal/base/stages.(*Activity).Between",
	"replication.(*bucket).refill", // each worker's tick
	"engine.(*writeQueue).report", "engine.(*writeQueue).scheduleProbe",
	"runtime.", // timers that fire
}

// perShard are the sites whose state belongs to a shard. With one shard, all lanes share it.
var perShard = []string{"engine", "engine/replica", "replication", "server.(*followerConn).", "internal/poll.", "internal/auth/tlsconn.WriteBuffers", "internal/base/stages.(*Thread)"}

// budgets bound the costs of one request on three nodes together, with any number of shards.
var budgets = []struct {
	name                  string
	request               func(*lane)
	messages, allocations float64
}{
	{"produce", producing(100, record.CodecSnappy), 10, 0},
	{"fetch", (*lane).fetch, 1, 0},
	{"offset commit", (*lane).commit, 10, 4},
}

const (
	budgetWindows = 5
	// A cost on the request path shows in every attempt, and warm-up or a timer does not.
	attempts = 10
)

const needsPlainBuild = "the race detector replaces atomic instructions; this test runs without -race"

func load(t *testing.T) *program {
	p, err := loadProgram(ringlogtest.Binary(t))
	must(t, err)
	if p.table.LookupFunc("runtime.racefuncenter") != nil {
		t.Skip(needsPlainBuild)
	}
	p.path = filepath.Join(t.TempDir(), "ringlog")
	must(t, p.instrument(p.path))
	return p
}

func TestBudgets(t *testing.T) {
	p := load(t)
	for _, shards := range []int{1, lanes} {
		t.Run(fmt.Sprint("shards=", shards), func(t *testing.T) {
			r := startRig(t, p, shards, devcluster.Options{Settings: []string{"ringlog.journal.bytes=1MiB", fmt.Sprint("offsets.topic.num.partitions=", nodes*lanes)}})
			r.findGroups()
			r.each((*tracer).countAllocations)
			if r.measure(1, 1, (*lane).metadata).sum(kindAllocation, "").all == 0 {
				t.Error("the census misses the allocations of a metadata request")
			}
			for _, b := range budgets {
				r.expect(b.name, b.request, func(c census) error { return within("allocations", c.sum(kindAllocation, "").all, b.allocations) })
			}
			r.each((*tracer).countSynchronization)
			r.each((*tracer).disablePools)
			for _, b := range budgets {
				r.expect(b.name, b.request, func(c census) error {
					return errors.Join(within("shard messages", c.messages(), b.messages), checkSharing(c, shards))
				})
			}
			if shards > 1 && backend.Probe() == nil {
				r.expectHostedBudgets()
			}
		})
	}
}

// expectHostedBudgets checks that a request costs no more while the first shard runs the event loops.
func (r *rig) expectHostedBudgets() {
	r.each((*tracer).hostLoops)
	r.each((*tracer).countAllocations)
	for _, b := range budgets {
		r.expect("hosted "+b.name, b.request, func(c census) error {
			return errors.Join(within("shard messages", c.messages(), b.messages), within("allocations", c.sum(kindAllocation, "").all, b.allocations))
		})
	}
}

func (r *rig) expect(name string, request func(*lane), check func(census) error) {
	for attempt := 1; ; attempt++ {
		c := r.measure(budgetWindows, 1, request).without(periodic...)
		err := check(c)
		if err == nil || attempt == attempts {
			if r.t.Logf("%s: %v", name, c); err != nil {
				r.t.Errorf("%s: %v", name, err)
			}
			return
		}
		r.t.Logf("%s, attempt %d: %v", name, attempt, err)
	}
}

func within(what string, cost, budget float64) error {
	if cost > budget {
		return fmt.Errorf("%v %s for each request, budget %v", cost, what, budget)
	}
	return nil
}

func checkSharing(c census, shards int) (err error) {
	if shards == 1 {
		if c.sum(kindLock, inboxSend).shared == 0 {
			return fmt.Errorf("the census misses that all lanes lock the only shard in %s", inboxSend)
		}
		c = c.without(perShard...)
	}
	for _, r := range c {
		if r.shared > 0 {
			err = errors.Join(err, fmt.Errorf("process-wide %s in %s: keep the state with a shard or connection, or use package stripe", r.kind, r.site))
		}
	}
	return err
}
