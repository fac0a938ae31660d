package tier

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

// lead runs the first round of a new leader.
func (r *rig) lead() {
	r.t.Helper()
	first := r.round()
	first.unchecked = true
	r.check(first.run(r.t.Context()))
}

// restoreBeforeRenewal uploads and deletes the offsets below 4, and returns to metadata whose claim still matches.
func restoreBeforeRenewal(t *testing.T, commits int) *rig {
	r := newRig(t)
	for range commits {
		first := r.round()
		first.remote = r.remote()
		r.check(first.commit(t.Context(), meta.RemoteCommit, first.next(), nil))
	}
	old := r.image
	r.withRemoteSegment().image = old
	r.restart(1)
	r.expectMismatch(nil)
	return r
}

func TestRecordsOfACommitThatTheClaimDoesNotExposeAreServedAgain(t *testing.T) {
	for commits := range 2 {
		r := restoreBeforeRenewal(t, commits)
		r.produce(4)
		r.lead()
		r.expect(0, 8)
		if _, unaccepted := r.Holding(); unaccepted != 0 {
			t.Errorf("%+v", r.holds.Load())
		}
	}
}

func TestLaterCommitIsSetAsideIfTheLogWasRestoredToo(t *testing.T) {
	for _, rewritten := range []int{0, 3} {
		r := restoreBeforeRenewal(t, 1)
		r.local, r.start = r.local[:2], 0
		r.produce(rewritten)
		r.lead()
		r.upkeep()
		if offsets := r.exported(); !slices.Equal(offsets, []int64{0, 1, 2, 3}) {
			t.Errorf("after %d new records, offsets %v are set aside", rewritten, offsets)
		}
	}
}

func TestLaterCommitOutlastsALeaderThatStillHasItsRecords(t *testing.T) {
	r := restoreBeforeRenewal(t, 1)
	r.start, r.perSegment = 0, 100
	r.lead()
	r.expect(0, 4)
}

func TestLaterCommitOutlastsALeaderThatUploadsOnlyAPartOfIt(t *testing.T) {
	r := restoreBeforeRenewal(t, 1)
	r.start, r.perSegment, r.stable = 0, 100, 2
	r.lead()
	r.start, r.perSegment, r.stable = 4, 4, 4
	r.elect()
	r.lead()
	if offsets := r.exported(); !slices.Equal(offsets, []int64{0, 1, 2, 3}) {
		t.Errorf("offsets %v are set aside", offsets)
	}
}

func TestLaterCommitIsSetAsideIfTieredStorageIsOffInTheRestoredMetadata(t *testing.T) {
	r := restoreBeforeRenewal(t, 1)
	r.config.Tier.Enabled = false
	r.lead()
	if offsets := r.exported(); !slices.Equal(offsets, []int64{0, 1, 2, 3}) {
		t.Errorf("offsets %v are set aside", offsets)
	}
}

func TestClearedSegmentsThatARestartDelaysStayDeleted(t *testing.T) {
	r := newRig(t)
	r.produce(4)
	r.expect(0, 4)
	r.check(r.addDelay(t.Context(), []uint64{r.segments()[0].Nonce}))
	r.config.Tier.Enabled = false
	r.lead()
	r.config.Tier.Enabled, r.start = true, 4
	r.lead()
	if offsets := r.exported(); len(offsets) > 0 || !r.remote().Empty() {
		t.Errorf("offsets %v are set aside, %+v", offsets, r.remote())
	}
}

func TestClearedSegmentsThatAreLeftOverAreNotSetAside(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	path := r.object(".segment", 0)
	content := must(os.ReadFile(path))
	r.config.Tier.Enabled = false
	r.lead()
	r.check(errors.Join(os.MkdirAll(filepath.Dir(path), 0o750), os.WriteFile(path, content, 0o600)))
	r.config.Tier.Enabled = true
	if r.lead(); len(r.exported()) > 0 {
		t.Errorf("%+v", r.holds.Load())
	}
}

func TestLaterSegmentWhoseRecordsAreServedIsNotSetAside(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.putForeign(0, 4, 0)
	r.check(os.Link(r.object(".catalogue", 0), filepath.Join(r.store.dir, r.catalogueKey(meta.RemoteLog{Topic: topicID, Version: 99}))))
	if r.lead(); len(r.exported()) > 0 {
		t.Errorf("%+v", r.holds.Load())
	}
}

func TestLaterCommitIsAwaitedWhileCopyingIsDisabled(t *testing.T) {
	r := restoreBeforeRenewal(t, 1)
	r.config.Tier.CopyDisabled = true
	first := r.round()
	first.unchecked = true
	if err := first.run(t.Context()); !errors.Is(err, errReclaimDisabled) || first.reclaimed {
		t.Error("consumers may skip the records that are set aside")
	}
}

// interruptCommit lets a round upload the next four records and a catalogue, and elects the next leader.
func (r *rig) interruptCommit() *rig {
	r.produce(4)
	commit, failure := r.options.Commit, errors.New("killed")
	r.store.afterPut = once(".catalogue", func() {
		r.options.Commit = func(context.Context, meta.ChangeRemoteLog) error { return failure }
	})
	if err := r.round().run(r.t.Context()); !errors.Is(err, failure) {
		r.t.Fatal(err)
	}
	r.options.Commit = commit
	r.elect()
	return r
}

func TestInterruptedCommitRaisesNoAlarm(t *testing.T) {
	r := newRig(t).interruptCommit()
	r.lead()
	if held, unaccepted := r.Holding(); held || unaccepted != 0 || len(must(r.store.List(t.Context(), r.prefix(r.remote())))) != 2 {
		t.Errorf("%+v, %+v", r.remote(), r.holds.Load())
	}
}

func TestInterruptedCommitDoesNotStopRetentionInAFullStore(t *testing.T) {
	r := newRig(t).withRemoteSegment().interruptCommit()
	full := errors.New("full")
	r.store.beforePut, r.config.Delete, r.config.RetentionBytes = func(string) error { return full }, true, 100
	first := r.round()
	first.unchecked = true
	if err := first.run(t.Context()); !errors.Is(err, full) || r.remote().Start != 4 {
		t.Errorf("%+v: %v", r.remote(), err)
	}
}

func TestInterruptedCommitThatAnUncleanElectionLostIsAccepted(t *testing.T) {
	r := newRig(t).interruptCommit()
	r.local = r.local[:2]
	first := r.round()
	topic, p := *first.Topic, first.Topic.Partitions[0]
	p.UncleanEpoch = p.LeaderEpoch
	topic.Partitions = []meta.Partition{p}
	first.Topic, first.unchecked = &topic, true
	r.check(first.run(t.Context()))
	if _, unaccepted := r.Holding(); unaccepted != 0 || len(r.exported()) != 4 {
		t.Errorf("%+v", r.holds.Load())
	}
}

// flakyStore fails the reads of segments for which fails returns true.
type flakyStore struct {
	objstore.Store
	fails func() bool
}

func (s flakyStore) ReadAt(ctx context.Context, key string, dst []byte, position int64) error {
	if strings.HasSuffix(key, ".segment") && s.fails() {
		return io.ErrNoProgress
	}
	return s.Store.ReadAt(ctx, key, dst, position)
}

func TestCheckOfALaterCommitEndsDespiteFailingRequests(t *testing.T) {
	for name, fails := range map[string]func(read int) bool{
		"single failures": func(read int) bool { return read%10 == 0 },
		"short outages":   func(read int) bool { return read%100 >= 90 },
	} {
		r := newRig(t)
		old := r.image
		r.produce(32)
		r.expect(0, 32)
		r.image = old
		r.restart(1)
		r.expectMismatch(nil)
		reads := 0
		r.store.Store = flakyStore{r.store.Store, func() bool { reads++; return fails(reads) }}
		task := &task{partition: *r.round().Partition, ctx: t.Context()}
		for rounds := 0; !task.checked; rounds++ {
			if rounds == 30 {
				t.Fatalf("%s: %v", name, task.err)
			}
			r.work(task, newSlots(), time.Second)
		}
		if reads < 200 || task.ends != nil {
			t.Errorf("%s: %d reads, and %d segments are remembered", name, reads, len(task.ends))
		}
	}
}

func TestReadersDoNotWaitForUploadsOrAgainAfterAChangeOfSettings(t *testing.T) {
	r := newRig(t)
	r.produce(8)
	r.start = 4
	p, slots := *r.round().Partition, newSlots()
	waits := func() bool { return r.MayFillGap(topicID, &p.Topic.Partitions[0]) }
	r.store.beforePut = func(key string) error {
		if strings.HasSuffix(key, ".segment") && (waits() || len(slots.first) > 0) {
			t.Error("the check includes an upload")
		}
		return nil
	}
	for _, task := range r.assign(t.Context(), []Partition{p}) {
		r.work(task, slots, time.Second)
	}
	if r.remote().End != 8 {
		t.Fatalf("%+v", r.remote())
	}
	p.Config.RetentionBytes = 1 << 30
	if r.assign(t.Context(), []Partition{p}); waits() {
		t.Error("readers wait after a change of retention")
	}
	for _, p.Config.Tier.Enabled = range []bool{false, true} {
		r.assign(t.Context(), []Partition{p})
	}
	if !waits() {
		t.Error("readers do not wait after tiered storage was off")
	}
}
