package replication

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// newTombstoneRig deletes a key and lets its tombstone expire. restore gives broker 2 or 3 its disk from before the deletion.
func newTombstoneRig(t *testing.T) (r restoreRig, restore func(id int32)) {
	r = withElectors(newRig(t, engine.LogConfig{Compact: true, SegmentBytes: 4096, DirtyRatioMin: 0.01, TombstoneMillis: 1}, nil), meta.LevelMax)
	r.produce(plain("deleted", "old"))
	r.produce(plain("kept", "1"))
	r.converge()
	disk2, disk3 := r.hosts[2].disk.Crash(1), r.hosts[3].disk.Crash(1)
	r.produce(plain("deleted", ""))
	r.churn()
	r.expectNoDeletedKey()
	return r, func(id int32) {
		if r.hosts[id].disk = disk3; id == 2 {
			r.hosts[id].disk = disk2
		}
	}
}

func (r restoreRig) churn() {
	for range 40 {
		r.produce(plain("filler", strings.Repeat("x", 1500)))
		r.pass(300 * time.Millisecond)
	}
}

func (r restoreRig) expectNoDeletedKey() {
	r.Helper()
	for _, h := range r.hosts[1:] {
		if got := r.records(h); got[0] != "kept=1" || slices.Contains(got, "deleted=") {
			r.Fatalf("broker %d has %.12q", h.id, got)
		}
	}
}

func TestRestoredReplicaDoesNotReviveDeletedKeys(t *testing.T) {
	r, restore := newTombstoneRig(t)
	r.cut(1, 2, 3)
	restore(3)
	r.startUntil(allInSync, 1, 2, 3)
	r.expectNoDeletedKey()
	if repairs := r.hosts[3].node.metrics.Repairs; repairs != 1 {
		t.Errorf("%d repairs", repairs)
	}
}

func TestReplicaThatWasOnlyAbsentIsNotRefilled(t *testing.T) {
	r, _ := newTombstoneRig(t)
	r.cut(3)
	r.churn()
	if r.startUntil(allInSync, 3); r.hosts[3].node.metrics.Repairs != 0 {
		t.Errorf("%+v", *r.partition())
	}
}

func TestTombstonesStayUntilTheirOffsetIsRecorded(t *testing.T) {
	r, _ := newTombstoneRig(t)
	r.leader().node.team.compactions.sending.Store(true) // as if the quorum did not respond
	r.produce(plain("deleted", ""))
	if r.churn(); !slices.Contains(r.records(r.leader()), "deleted=") {
		t.Fatalf("removed above %+v", r.partition().Compacted)
	}
	r.leader().node.team.compactions.sending.Store(false)
	r.churn()
	r.expectNoDeletedKey()
}

func TestCompactedOffsetFallsOnceLostOffsetsAreReused(t *testing.T) {
	r, restore := newTombstoneRig(t)
	before := r.partition().Compacted
	r.cut(1, 2, 3)
	restore(2)
	restore(3)
	r.startUntil(twoInSync, 2, 3)
	if r.pass(time.Second); r.partition().Compacted != before {
		t.Fatalf("%+v became %+v before a commit", before, r.partition().Compacted)
	}
	r.produce(plain("new", "1"))
	if r.pass(time.Second); r.partition().Compacted.Offset != 2 {
		t.Errorf("%+v", *r.partition())
	}
}

// A log that is being filled also ends below the compacted offset, but has none of the deleted records.
func TestOnlyALogThatWasInSyncMissesTombstones(t *testing.T) {
	for name, change := range map[string]func(*follower){
		"restored":       func(*follower) {},
		"refill":         func(f *follower) { f.p.meta.Logs = []meta.ReplicaLog{{}, {}, {Previous: meta.LogID{1}}} },
		"new replica":    func(f *follower) { f.p.meta.Original, f.p.meta.Target = []int32{1, 2}, []int32{1, 2, 3} },
		"empty or reset": func(f *follower) { f.keptBelow = 2 },
		"in sync":        func(f *follower) { f.p.meta.ISR = []int32{1, 3} },
	} {
		m := &meta.Partition{Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, Compacted: meta.Deletion{Offset: 10}}
		f := &follower{p: &partition{node: &Node{options: Options{NodeID: 3}}, meta: m}, next: 5, keptBelow: 5}
		if change(f); f.missesTombstones(positions{start: 2, end: 20}) != (name == "restored") {
			t.Error(name)
		}
	}
}

// Partitions that roll together are compacted one after the other, and each command steps all partitions of the topic.
func TestCompactedOffsetsOfManyPartitionsShareCommands(t *testing.T) {
	const partitions, pass = 1000, proposalRetry / 100
	commands, offsets := 0, 0
	nodes := idleTeam(4)
	for i := range partitions {
		n := nodes[i%len(nodes)]
		n.now = time.Duration(i) * pass
		n.options.Propose = func(command meta.Command, done func(meta.Result, error)) {
			commands, offsets = commands+1, offsets+len(command.(meta.RecordCompaction).Partitions)
			done(nil, nil)
		}
		(&leader{p: &partition{node: n, meta: &meta.Partition{}}}).recordCompaction(1)
		n.reportCompactions()
	}
	nodes[0].now = partitions * pass
	if nodes[0].reportCompactions(); commands != 11 || offsets != partitions {
		t.Errorf("%d commands for %d offsets", commands, offsets)
	}
}

func TestRestoredMetadataAndReplicasDoNotReviveDeletedKeys(t *testing.T) {
	r, restore := newTombstoneRig(t)
	r.cut(2, 3, 1)
	restore(2)
	restore(3)
	r.partition().Compacted, r.hosts[1].forked = meta.Deletion{}, true
	r.start(1)
	r.hosts[1].node.team.compactions.sendAt = time.Hour // the followers come before the offset is recorded again
	r.startUntil(allInSync, 2, 3)
	r.expectNoDeletedKey()
}

func TestFirstUpdateOfAFeedPermitsNoRemoval(t *testing.T) {
	r, _ := newTombstoneRig(t)
	f := r.hosts[2].node.partitions[0].follower
	f.accepted = false
	for _, want := range []int64{0, 1} {
		e := entry{positions: f.leader}
		e.cleaned = 1
		if f.update(&e, nil, nil); f.leader.cleaned != want {
			t.Errorf("tombstones below %d may be removed, want %d", f.leader.cleaned, want)
		}
	}
}

func TestCompactedOffsetWaitsForARefill(t *testing.T) {
	r, _ := newTombstoneRig(t)
	recorded := r.partition().Compacted
	l := r.leader().node.partitions[0].leader
	l.p.state.Cleaned += 5
	for _, remote := range l.remotes {
		remote.cleaned = l.p.state.Cleaned
	}
	for _, previous := range []meta.LogID{{1}, {}} {
		r.partition().Logs[2].Previous = previous
		if l.cleaned(); (len(l.p.node.team.compactions.offsets) > 0) != (previous == meta.LogID{}) {
			t.Errorf("previous log %v: %+v proposed after %+v", previous, l.p.node.team.compactions.offsets, recorded)
		}
	}
}

func TestDoubtedLeaderKeepsTombstonesForAFillingReplica(t *testing.T) {
	r := withElectors(newRig(t, engine.LogConfig{Compact: true, SegmentBytes: 4096, DirtyRatioMin: 0.01, TombstoneMillis: 1}, nil), meta.LevelMax)
	r.produce(plain("deleted", "old"))
	r.produce(plain("kept", "1"))
	r.converge()
	r.cut(3)
	r.produce(plain("deleted", ""))
	r.churn()
	r.cut(2, 1)
	r.partition().Original, r.partition().Target = []int32{1, 2}, []int32{1, 2, 3}
	r.hosts[1].forked = true
	r.startUntil(twoInSync, 1, 2)
	r.churn()
	for _, h := range r.hosts[1:3] {
		if !slices.Contains(r.records(h), "deleted=") {
			t.Errorf("broker %d has removed the tombstone", h.id)
		}
	}
	r.startUntil(allInSync, 3)
	r.churn()
	if got := r.records(r.hosts[3]); slices.Contains(got, "deleted=old") && !slices.Contains(got, "deleted=") {
		t.Errorf("the new replica has %.12q", got)
	}
}

func TestRestoredLogDoesNotReplicateAGap(t *testing.T) {
	for _, c := range []struct {
		recorded, end, leaderEnd int64
		refilled                 bool
	}{{10, 12, 20, true}, {10, 15, 20, true}, {10, 16, 20, false}, {9, 12, 20, true}, {0, 12, 20, true}, {10, 12, 14, false}} {
		m := &meta.Partition{Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, Compacted: meta.Deletion{Offset: c.recorded}, Gaps: []meta.Gap{{From: 14, To: 16}}}
		f := &follower{p: &partition{node: &Node{options: Options{NodeID: 3}}, meta: m}, next: c.end, keptBelow: c.end}
		if f.p.state.Cleaned = 9; f.missesTombstones(positions{end: c.leaderEnd}) != c.refilled {
			t.Errorf("%+v", c)
		}
	}
}

func TestGapRefillsALogOnceBeforeAnyCompactionIsRecorded(t *testing.T) {
	for _, compact := range []bool{false, true} {
		m := &meta.Partition{Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, Gaps: []meta.Gap{{From: 14, To: 16}}}
		f := &follower{p: &partition{node: &Node{options: Options{NodeID: 3}}, meta: m, compact: compact}, next: 12, keptBelow: 12}
		if f.missesTombstones(positions{end: 20}) != compact {
			t.Errorf("compact: %t, refilled: %t", compact, !compact)
		}
		if m.Logs = []meta.ReplicaLog{{}, {}, {Previous: meta.LogID{1}}}; f.missesTombstones(positions{end: 20}) {
			t.Error("the new log is refilled too")
		}
		if f.p.health.found = true; f.missesTombstones(positions{end: 20}) != compact {
			t.Errorf("compact: %t; a new log that may have been restored is refilled: %t", compact, !compact)
		}
	}
}
