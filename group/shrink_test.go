package group

import (
	"fmt"
	"runtime"
	"testing"
)

func TestAbandonedGroupsShrinkAndStillWork(t *testing.T) {
	const groups = 3000
	for protocol, visit := range map[string]func(r *offsetsRig, id string){
		"classic": func(r *offsetsRig, id string) {
			member, _ := r.joined(id, "consumer", "orders")
			r.leave(id, member)
		},
		"consumer": func(r *offsetsRig, id string) {
			for _, epoch := range []int32{JoinEpoch, LeaveEpoch} {
				beat := &ConsumerHeartbeat{GroupID: id, MemberID: "a", Epoch: epoch, RebalanceTimeoutMillis: 60_000, Names: []string{"orders"}, OwnedGiven: true}
				if err := r.ask(beat).(*ConsumerHeartbeatAnswer).Err; err != nil {
					t.Fatal(err)
				}
			}
		},
	} {
		r := newMembersRig(t, "orders")
		r.config.Consumer = testConfig().Consumer
		heap := func() int64 {
			var stats runtime.MemStats
			r.log, r.answers = nil, map[uint64]any{}
			runtime.GC()
			runtime.ReadMemStats(&stats)
			return int64(stats.HeapAlloc) / groups
		}
		base := heap()
		for n := range groups {
			r.must(r.commit(fmt.Sprint("group-", n), "orders", 1))
			visit(r, fmt.Sprint("group-", n))
		}
		before := heap() - base
		r.pass(shrinkAfterMillis + 2*r.config.OffsetsCheckIntervalMillis)
		after := heap() - base
		t.Logf("%s: %d bytes of heap per group, then %d; %d counted", protocol, before, after, r.machine.HeldBytes()/groups)
		if counted := r.machine.HeldBytes() / groups; after > before*4/5 || counted > 600 || before > counted+2100 || after > counted+800 {
			t.Errorf("%s: that exceeds the figures in docs/internals/limits.md", protocol)
		}
		visit(r, "group-0")
		if got := r.offset("group-0", "orders"); got != 1 {
			t.Errorf("%s: the offset is %d", protocol, got)
		}
	}
}
