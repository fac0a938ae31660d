package repairer

import (
	"errors"
	"slices"
	"testing"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/repair"
)

func damagedLogOf(p meta.Partition) *damagedLog {
	return &damagedLog{topic: &node.Topic{Topic: &meta.Topic{Partitions: []meta.Partition{p}}}}
}

func TestCompactionOfAnyCopyCounts(t *testing.T) {
	x := damagedLogOf(meta.Partition{})
	for i, s := range []repair.Situation{{}, {Compacted: 1}, {Own: repair.Copy{Cleaned: 1}}, {Others: map[int32]repair.Copy{2: {Cleaned: 1}, 3: {}}}} {
		if got := mayBeCompacted(x, s); got != (i > 0) {
			t.Errorf("%+v: %t", s, got)
		}
	}
}

func TestFailedLogMatchesNoEpoch(t *testing.T) {
	for failure, want := range map[error]int32{nil: 4, engine.ErrDiskOffline: -1} {
		state := engine.LogState{Err: failure}
		state.Role.Kind, state.Role.Epoch, state.Role.Matched = engine.RoleFollower, 4, true
		if got := matchedEpoch(state); got != want {
			t.Errorf("with error %v: epoch %d, want %d", failure, got, want)
		}
	}
}

func TestShortRangeResponseIsRejected(t *testing.T) {
	if _, err := decodeRange(make([]byte, 7), nil); !errors.Is(err, record.ErrShort) {
		t.Errorf("error %v", err)
	}
}

func TestDefectIsLimitedToTheAvailableRange(t *testing.T) {
	available := engine.OffsetRange{From: 3, To: 5}
	if d := defectAt([]engine.Defect{{OffsetRange: engine.OffsetRange{From: 1, To: 9}}}, 4, available); d.OffsetRange != available {
		t.Errorf("got %v, want %v", d.OffsetRange, available)
	}
}

func TestGapCheckExpires(t *testing.T) {
	check := gapCheck{acceptance: 1, agreed: repair.Between(0, 9), hasAborts: true}
	if got := check.agreedIn(readableLog{End: 7, Quarantined: repair.Between(0, 2)}); !slices.Equal(got, repair.Between(2, 7)) {
		t.Errorf("after corruption and a truncation it covers %v", got)
	}
	w := DamageWatch{localNode: localNode{Node: new(node.Node)}}
	log := new(engine.Log)
	w.gapChecks.Store(&map[*engine.Log]gapCheck{log: check})
	for acceptance, holds := range map[int32]bool{1: true, 2: false} {
		if got := w.lastCheck(&meta.Partition{Gaps: []meta.Gap{{Acceptance: acceptance}}}, log); got.hasAborts != holds || (got.agreed != nil) != holds {
			t.Errorf("after acceptance %d: %+v", acceptance, got)
		}
	}
}

func TestOnlyAbortedTransactionsAreGivenUp(t *testing.T) {
	p := &meta.Partition{Gaps: []meta.Gap{{From: 2, To: 3}, {From: 6, To: 7}},
		GapTransactions: []meta.GapTransaction{{Last: 1, Through: 3}, {First: 4, Last: 5, Through: 7, Aborted: true}}}
	if records, all := abortedOffsets(p), AbortsWithGaps(p); !slices.Equal(records, repair.Between(4, 6)) || !slices.Equal(all, repair.Between(4, 7)) {
		t.Errorf("aborted offsets %v, with gaps %v", records, all)
	}
}

func TestDisputedReplicaIsNoSuccessor(t *testing.T) {
	s := repair.Situation{Own: repair.Copy{End: 9, Quarantined: repair.Between(2, 3), Suspicion: repair.SuspectOutdated},
		Others: map[int32]repair.Copy{2: {End: 9}, 3: {End: 9}}}
	if got := successorsOf(&meta.Partition{Disputes: []meta.Dispute{{Broker: 2}}}, s); !slices.Equal(got, []int32{3}) {
		t.Errorf("successors %v", got)
	}
}

// A marker that is kept wrongly makes a log less suspect.
func TestEarlierAbortsLastUntilTheRepair(t *testing.T) {
	var e earlierAborts
	log, markers := new(engine.Log), []repair.Marker{{Offset: 2}, {Offset: 5}}
	e.add(log, markers, repair.Between(2, 3))
	if e.keep(map[*engine.Log]gapCheck{log: {}}); !slices.Equal(e.of(log), markers[:1]) {
		t.Errorf("before the repair: %v", e.of(log))
	}
	if e.keep(map[*engine.Log]gapCheck{log: {hasAborts: true}}); len(e.of(log)) > 0 {
		t.Errorf("after the repair: %v", e.of(log))
	}
}

func TestAnnouncedGapIsForgottenAfterTheRepair(t *testing.T) {
	for _, running := range []bool{false, true} {
		r := rangeRepairs{byLog: map[engine.LogID]*rangeRepair{{}: {running: running, announced: repair.Between(2, 3)}}}
		if r.keep(nil); (len(r.of(engine.LogID{}).announced) > 0) != running {
			t.Errorf("running %t: %+v", running, r.of(engine.LogID{}))
		}
	}
}

func TestReplacedLogAndStoreAreNamedBeforeAGap(t *testing.T) {
	w := DamageWatch{localNode: localNode{Node: new(node.Node)}}
	x := damagedLogOf(meta.Partition{Replicas: []int32{2, 3}, Logs: []meta.ReplicaLog{{}, {Previous: meta.LogID{1}}}})
	lost := repair.Between(2, 3)
	for _, rejected := range []repair.Ranges{nil, lost} {
		s := repair.Situation{Compacted: 5, Others: map[int32]repair.Copy{repair.Store: {End: 9}}, Rejected: map[int32]repair.Ranges{repair.Store: rejected}}
		if u := w.unusableCopies(x, s, lost); !slices.Equal(u.Brokers, []int32{3}) || u.Store != (rejected == nil) {
			t.Errorf("with %v corrupt in the store: %+v", rejected, u)
		}
	}
}

func TestAbortedTransactionIsCheckedAfterStartupAndCompaction(t *testing.T) {
	p := &meta.Partition{GapTransactions: []meta.GapTransaction{{First: 4, Last: 4, Through: 6, Aborted: true}}}
	w := DamageWatch{localNode: localNode{Node: new(node.Node)}}
	log := new(engine.Log)
	if !w.mayHaveGivenUp(p, log, readableLog{End: 9}) {
		t.Error("an unchecked log may refill others")
	}
	w.gapChecks.Store(&map[*engine.Log]gapCheck{log: {agreed: repair.Between(4, 6), cleaned: 2}})
	for name, gap := range map[string]meta.Gap{"an unchecked gap": {From: 6, To: 7}, "a later acceptance": {From: 5, To: 6, Acceptance: 1}} {
		changed := &meta.Partition{Gaps: []meta.Gap{gap}, GapTransactions: []meta.GapTransaction{{First: 4, Last: 4, Through: gap.To, Aborted: true}}}
		if !w.mayHaveGivenUp(changed, log, readableLog{End: 9}) {
			t.Errorf("the log may refill others despite %s", name)
		}
	}
	for cleaned, due := range map[int64]bool{2: false, 4: false, 5: true} {
		if got := w.mayHaveGivenUp(p, log, readableLog{End: 9, Cleaned: cleaned}); got != due {
			t.Errorf("compacted below %d: a check is due: %t", cleaned, got)
		}
	}
}
