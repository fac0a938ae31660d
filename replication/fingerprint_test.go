package replication

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/meta"
	"ringlog/record"
)

// repeatEpoch has the metadata issue an epoch twice. Both histories begin with a=1. It returns a function that takes
// broker 3 down and back to a snapshot of the abandoned one.
func (r restoreRig) repeatEpoch(abandoned, current []record.Batch) (restore func()) {
	r.produce(plain("a", "1"))
	r.converge()
	r.cut(3, 1, 2)
	image := r.image
	old := []*host{{disk: r.hosts[1].disk.Crash(1)}, {disk: r.hosts[2].disk.Crash(1)}, {disk: r.hosts[3].disk.Crash(1)}}
	r.startUntil(allInSync, 1, 2, 3)
	for _, batch := range abandoned {
		r.produce(batch)
	}
	r.converge()
	lostEpoch, disk, stored := r.partition().LeaderEpoch, r.hosts[3].disk.Crash(1), r.image
	r.cut(1, 2, 3)
	r.image, r.hosts[1].disk, r.hosts[2].disk, r.hosts[3].disk = image, old[0].disk, old[1].disk, old[2].disk
	r.electors[0] = NewElector(1, restoreSession, rand.New(rand.NewPCG(1, 1)))
	r.startUntil(allInSync, 1, 2, 3)
	for _, batch := range current {
		r.produce(batch)
	}
	if r.partition().LeaderEpoch != lostEpoch {
		r.Fatalf("epoch %d does not repeat %d", r.partition().LeaderEpoch, lostEpoch)
	}
	return func() {
		r.cut(3)
		r.hosts[3].disk, r.hosts[3].stored = disk, stored
	}
}

func TestSecondRestoreUnderARepeatedEpochIsDetected(t *testing.T) {
	r := newReviewRig(t, "2")
	r.repeatEpoch([]record.Batch{plain("b", "2")}, []record.Batch{plain("c", "3")})()
	r.startUntil(allInSync, 3)
	r.expect("a=1", "c=3")
	r.expectSalvage("3: b=2")
}

// compactAway writes the keys again, and waits until the leader has removed their earlier records.
func (r restoreRig) compactAway(keys ...string) {
	r.Helper()
	end := r.leader().log.State().Next
	for _, key := range keys {
		r.produce(plain(key, "new"))
	}
	for range 2 {
		r.produce(plain("filler", string(make([]byte, 5000))))
	}
	r.until("the compaction", func() bool { return r.leader().log.State().Cleaned >= end+int64(len(keys)) })
}

func newCompactedRig(t *testing.T) restoreRig {
	return withElectors(newRig(t, engine.LogConfig{Compact: true, SegmentBytes: 4096}, nil), meta.LevelMax)
}

func TestRepeatedEpochIsDetectedByAnEarlierRecord(t *testing.T) {
	r := newCompactedRig(t)
	r.repeatEpoch([]record.Batch{plain("b", "2"), plain("c", "2"), plain("d", "2")}, []record.Batch{plain("x", "3"), plain("y", "3"), plain("z", "3")})()
	r.compactAway("x", "z")
	r.startUntil(allInSync, 3)
	r.expectSalvage("3: b=2", "3: c=2", "3: d=2")
}

func TestForkedReplicaWithoutACommonRecordSetsItsEpochAside(t *testing.T) {
	for name, remove := range map[string]func(restoreRig){
		"compacted": func(r restoreRig) { r.compactAway("a", "c") },
		"deleted":   func(r restoreRig) { r.deleteBelow(r.produce(plain("d", "4"))) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newCompactedRig(t)
			r.repeatEpoch([]record.Batch{plain("b", "2")}, []record.Batch{plain("c", "3")})()
			remove(r)
			r.hosts[3].forked = true
			r.start(3)
			r.cut(3)
			r.startUntil(allInSync, 3)
			r.expectSalvage("3: b=2")
			if log, _ := r.partition().Log(3); r.hosts[3].node.Doubts(log.ID) || len(r.hosts[3].doubted) > 0 {
				t.Error("the log is in sync and still in doubt")
			}
		})
	}
}

func TestFollowerOfAForkedLeaderWithoutACommonRecordSetsItsEpochAside(t *testing.T) {
	r := newCompactedRig(t)
	restore := r.repeatEpoch([]record.Batch{plain("b", "2")}, []record.Batch{plain("c", "3")})
	r.converge()
	r.cut(1, 2)
	restore()
	r.hosts[3].forked = true
	r.hosts[2].disk = r.hosts[3].disk.Crash(1)
	r.startUntil(twoInSync, 3, 2)
	r.compactAway("a", "b")
	r.startUntil(allInSync, 1)
	r.expectSalvage("1: c=3")
	r.pass(time.Second)
	if len(r.hosts[3].doubted) > 0 {
		t.Error("all replicas are in sync, and the leader's log is still in doubt")
	}
}

func TestForkedReplicaWithoutRecordsRejoins(t *testing.T) {
	r := newCompactedRig(t)
	r.elect(2)
	r.pass(100 * time.Millisecond)
	r.deleteBelow(r.produce(plain("a", "1")) + 1)
	r.storeImage(3)
	r.cut(3)
	r.hosts[3].forked = true
	r.startUntil(allInSync, 3)
	r.expectSalvage()
}

// Each record of the quarantined range would otherwise take one step of the search.
func TestSearchSkipsAQuarantinedRange(t *testing.T) {
	r := newReviewRig(t, "2")
	r.produce(plain(slices.Repeat([]string{"key", "value"}, 2*searchStepsMax)...))
	end := r.produce(plain("b", "2"))
	r.converge()
	r.pass(12 * time.Second)
	r.cut(3)
	h := r.hosts[3]
	for _, name := range h.disk.List() {
		if strings.HasSuffix(name, segment.FileName(0, segment.LogSuffix)) {
			r.check(h.disk.Corrupt(name, 200, 1))
		}
	}
	r.start(3)
	h.node.options.Repairable = func(*engine.Log) bool { return false }
	r.until("the log", func() bool { return len(h.node.partitions) > 0 && h.log.State().HighWatermark > end })
	if _, err := r.read(h); err == nil {
		t.Fatal("the first batch is readable")
	}
	r.until("the quarantine", func() bool { return len(h.log.Quarantined()) > 0 })
	if next, _ := h.node.partitions[0].sample(nil, 0); next != end {
		t.Errorf("the search continues at %d, want %d", next, end)
	}
}

func TestForkedReplicaKeepsWhatExceedsTheLeadersEpoch(t *testing.T) {
	r := newReviewRig(t, "2")
	r.repeatEpoch([]record.Batch{plain("same", "2"), plain("b", "2")}, []record.Batch{plain("same", "2")})()
	r.hosts[3].forked = true
	r.startUntil(allInSync, 3)
	r.expectSalvage("3: b=2")
}

func TestRecordsOfAnEpochThatTheMetadataHasNotIssuedAreKept(t *testing.T) {
	r := newReviewRig(t, "2")
	r.produce(plain("a", "1"))
	r.converge()
	image, disk1, disk2 := r.image, r.hosts[1].disk.Crash(1), r.hosts[2].disk.Crash(1)
	for range 10 {
		r.elect(3 - r.partition().Leader)
	}
	r.pass(time.Second)
	r.produce(plain("b", "2"))
	r.cut(1, 2, 3)
	r.image, r.hosts[1].disk, r.hosts[2].disk = image, disk1, disk2
	r.fence(3)
	r.start(2)
	r.start(1)
	r.commit(meta.ApplyReviews{Verdicts: []meta.Verdict{{ // as if broker 3 had been compared on another disk
		Topic: r.topic().ID, PartitionEpoch: r.partition().PartitionEpoch, Broker: 1, BrokerEpoch: r.epochOf(1),
	}}})
	r.startUntil(twoInSync)
	r.produce(plain("c", "3"))
	r.startUntil(allInSync, 3)
	r.expectSalvage("3: b=2")
}

func TestReplicaThatWasAwayDuringACompactionSetsNothingAside(t *testing.T) {
	for _, forked := range []bool{false, true} {
		r := newCompactedRig(t)
		r.elect(2)
		r.pass(100 * time.Millisecond)
		keys := []string{"a", "b", "c"}
		for _, key := range keys {
			r.produce(plain(key, "1"))
		}
		r.storeImage(3)
		if r.cut(3); forked { // it needs a common record
			keys = slices.Delete(keys, 1, 2)
		}
		r.compactAway(keys...)
		r.hosts[3].forked = forked
		r.startUntil(allInSync, 3)
		r.expectSalvage()
	}
}

func TestFingerprintSurvivesCompaction(t *testing.T) {
	_, whole := firstFrom(plain("a", "1", "b", "2"), 1)
	at := func(offset int64, batch record.Batch) record.Batch { batch.SetBaseOffset(offset); return batch }
	for name, c := range map[string]struct {
		batch  record.Batch
		offset int64
		same   bool
	}{
		"only the record":        {at(1, plain("b", "2")), 1, true},
		"a later record":         {at(3, plain("c", "3")), 3, false},
		"no later record":        {plain("a", "1"), 2, false},
		"another record instead": {plain("a", "1", "b", "3"), 1, false},
	} {
		if offset, got := firstFrom(c.batch, 1); offset != c.offset || (got.record == whole.record) != c.same {
			t.Errorf("%s: %+v at offset %d", name, got, offset)
		}
	}
}
