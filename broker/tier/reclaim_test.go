package tier

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// restoreMetadata uploads and deletes the offsets below 16, and takes the store with the metadata from before that.
func (r *rig) restoreMetadata(beforeTakeover func()) *rig {
	r.config.Tier.LocalBytes = 0
	old := r.image
	r.pass(time.Minute)
	for len(r.local) < 16 {
		r.produce(4)
		r.expect(0, int64(len(r.local)))
	}
	beforeTakeover()
	r.image = old
	r.restart(1)
	if rejection := r.take(meta.TakeoverIfComplete); rejection != "" || r.start != 16 {
		r.t.Fatalf("local start %d: %s", r.start, rejection)
	}
	r.produce(1)
	return r
}

func (r *rig) bases() (bases []int64) {
	for _, s := range r.segments() {
		bases = append(bases, s.Base)
	}
	return bases
}

func TestRecordsUploadedAfterTheRestoredMetadataAreServedAgain(t *testing.T) {
	for _, r := range []*rig{newRig(t), newRig(t).withRemoteSegment()} {
		r.restoreMetadata(func() {}).expect(0, 16)
		if _, unaccepted := r.Holding(); unaccepted != 0 || len(r.exported()) != 0 {
			t.Errorf("%+v", r.holds.Load())
		}
		r.expectReleased()
		r.expect(0, 16)
	}
}

func TestFailedReclaimLetsNoConsumerSkipTheGap(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreMetadata(func() {})
	failure := errors.New("unavailable")
	r.store.beforePut = func(key string) error { return map[bool]error{true: failure}[strings.HasSuffix(key, "08.segment")] }
	if err := r.round().run(t.Context()); !errors.Is(err, failure) || r.remote().End != 8 {
		t.Fatalf("%+v: %v", r.remote(), err)
	}
	r.store.beforePut = nil
	r.expect(0, 16)
}

func TestCorruptOrAmbiguousSegmentsStaySetAside(t *testing.T) {
	for want, spoil := range map[int]func(r *rig, path string) error{
		1: func(_ *rig, path string) error { return os.Truncate(path, 100) },
		2: func(r *rig, path string) error {
			return os.Link(path, filepath.Join(r.store.dir, r.segmentKey(r.remote(), segment{Version: 99, Base: 8})))
		},
	} {
		r := newRig(t).withRemoteSegment()
		r.restoreMetadata(func() { r.check(spoil(r, r.object("08.segment", 0))) }).upkeep()
		if _, unaccepted := r.Holding(); unaccepted != want || !slices.Equal(r.bases(), []int64{0, 4, 12}) {
			t.Errorf("segments at %v, %+v", r.bases(), r.holds.Load())
		}
	}
}

// The log was restored too, so the set-aside segment is from a history that the log has abandoned.
func TestSegmentOfAnotherHistoryNeverFillsALaterGap(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	c := r.backUp()
	r.pass(time.Minute)
	r.produce(4)
	r.expect(0, 8)
	c.restart(1)
	c.take(meta.TakeoverIfComplete)
	c.expect(0, 4)
	c.produce(5)
	c.start = 8
	if c.upkeep(); !slices.Equal(c.bases(), []int64{0, 8}) {
		t.Errorf("segments at %v", c.bases())
	}
}

// putForeign stores a segment as another copy of the cluster would.
func (r *rig) putForeign(base, next int64, epoch int32) {
	other := &rig{local: make([]record.Batch, next)}
	for offset := range next {
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: offset, LeaderEpoch: epoch})
		b.Append(1, nil, []byte("other"))
		other.local[offset] = must(b.Build())
	}
	round := r.round()
	round.remote = r.remote()
	r.check(round.upload(r.t.Context(), other, &segment{Version: 99, Base: base, Next: next}, new(engine.Reset)))
}

func TestSegmentsOfAnotherCopyDoNotFillTheGap(t *testing.T) {
	for name, c := range map[string]struct {
		base, next int64
		epochs     int32
		replaces   bool
		want       []int64
	}{
		"inside another":   {10, 12, 0, false, []int64{0, 4, 12}},
		"across two":       {6, 10, 0, false, []int64{0, 12}},
		"a later epoch":    {8, 12, 500, true, []int64{0, 4, 12}},
		"an earlier epoch": {8, 12, -1, true, []int64{0, 4, 12}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.elect()
			r.withRemoteSegment().restoreMetadata(func() {
				if c.replaces {
					r.check(os.Remove(r.object("08.segment", 0)))
				}
				r.putForeign(c.base, c.next, r.local[0].LeaderEpoch()+c.epochs)
			}).upkeep()
			if !slices.Equal(r.bases()[:len(c.want)], c.want) {
				t.Errorf("segments at %v", r.bases())
			}
		})
	}
}

// unconfirmedLog has the high watermark of a leader whose followers have not reported.
type unconfirmedLog struct{ *rig }

func (l unconfirmedLog) Status(ctx context.Context) (engine.LogStatus, error) {
	s, err := l.rig.Status(ctx)
	s.Frontiers = engine.Frontiers{Start: l.start, Stable: l.start, HighWatermark: l.start, Next: int64(len(l.local))}
	return s, err
}

func TestReclaimWaitsForANewLeadersHighWatermark(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreMetadata(func() {})
	round := r.round()
	round.Log = unconfirmedLog{r}
	if err := round.run(t.Context()); !errors.Is(err, ErrWaiting) || r.remote().End != 4 {
		t.Errorf("%+v: %v", r.remote(), err)
	}
	r.expect(0, 16)
}

func TestLeaderWithAnOutdatedListingFillsTheGap(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreMetadata(func() {})
	r.holds.Store(new(holds))
	r.expect(0, 16)
}

func TestReclaimWaitsForAHoldThatIsBeingReplaced(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreMetadata(func() {})
	r.check(flip(filepath.Join(r.store.dir, r.holds.Load().lasting[0].Key)))
	r.holds.Store(new(holds))
	if err := r.round().run(t.Context()); !errors.Is(err, ErrWaiting) || r.remote().End != 4 {
		t.Errorf("%+v: %v", r.remote(), err)
	}
}

func TestCopiesThatTheHoldHasMissedAreRecognized(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreMetadata(func() {})
	failure := errors.New("unavailable")
	r.store.beforePut = func(key string) error { return map[bool]error{true: failure}[strings.Contains(key, "/hold-")] }
	if err := r.round().run(t.Context()); !errors.Is(err, failure) {
		t.Fatal(err)
	}
	r.store.beforePut = nil
	if r.expect(0, 16); len(r.exported()) != 0 {
		t.Errorf("still set aside: %v", r.exported())
	}
}

// A takeover by another copy places its hold before it stops this one.
func TestOwnerLeavesItsSegmentsForAnotherCopyToExamine(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.check(r.addHold(t.Context(), hold{reasons: []holdReason{heldForTakeover}, segments: []setAside{{ID: segmentID(r.remote(), r.segments()[0])}}}))
	if r.upkeep(); len(r.holds.Load().unexamined(topicID, 0)) != 1 {
		t.Errorf("%+v", r.holds.Load())
	}
}

func TestLateUpdateDoesNotRestoreAReleasedHold(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreMetadata(func() {})
	found := r.holds.Load().unexamined(topicID, 0)
	r.check(r.Release(t.Context()))
	r.check(r.addHold(t.Context(), hold{segments: found}))
	if held, _ := r.Holding(); held {
		t.Errorf("%+v", r.holds.Load())
	}
}

func TestMissingMountIsNoMissingSegment(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreMetadata(func() {})
	round, found := r.round(), r.holds.Load().unexamined(topicID, 0)
	round.remote, round.status = r.remote(), must(r.Status(t.Context()))
	r.store.mount(t.TempDir())
	if count, err := round.examine(t.Context(), found); count != 0 || err == nil {
		t.Errorf("%+v: %v", found, err)
	}
}

func TestRetentionFreesAFullStoreForReclaim(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreMetadata(func() {})
	r.config.RetentionBytes = 1
	r.store.beforePut = func(string) error { return errors.New("full") }
	if err := r.round().run(t.Context()); err == nil || r.remote().Start != 4 {
		t.Errorf("%+v: %v", r.remote(), err)
	}
}

func TestLongGapIsFilledInSeveralRounds(t *testing.T) {
	const end = 4 * (commitSegmentsMax + 2)
	r := newRig(t).withRemoteSegment()
	old := r.image
	r.pass(time.Minute)
	for r.produce(end - 4); r.start < end; {
		r.upkeep()
	}
	r.image = old
	r.restart(1)
	r.take(meta.TakeoverIfComplete)
	r.produce(1)
	round := r.round()
	if r.check(round.run(t.Context())); !round.more || r.remote().End != end-4 {
		t.Fatalf("%+v", r.remote())
	}
	r.expect(0, end)
}

// agedLog has segments that were created long before their last append.
type agedLog struct{ *rig }

func (l agedLog) Status(ctx context.Context) (engine.LogStatus, error) {
	s, err := l.rig.Status(ctx)
	for i := range s.Segments {
		s.Segments[i].CreatedMillis, s.Segments[i].AppendedMillis = 1, 900
	}
	return s, err
}

// Replicas roll at different offsets, so the first local segment can be older than the records below the local start.
func TestReclaimedRecordsDoNotExpireEarly(t *testing.T) {
	r := newRig(t).restoreMetadata(func() {})
	round := r.round()
	round.Log = agedLog{r}
	if r.check(round.run(t.Context())); r.segments()[3].AppendedMillis != 900 {
		t.Errorf("%+v", r.segments())
	}
}

func TestSegmentIsCopiedOnlyUpToTheLocalStart(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreMetadata(func() {})
	r.start, r.config.Tier.LocalBytes = 14, -1
	if r.expect(0, 16); !slices.Equal(r.bases(), []int64{0, 4, 8, 12, 14}) || len(r.exported()) != 4 {
		t.Errorf("segments at %v, set aside %v", r.bases(), r.exported())
	}
}

func TestNothingIsReclaimedWhileCopyingIsDisabled(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreMetadata(func() {})
	r.config.Tier.CopyDisabled = true
	round := r.round()
	if err := round.run(t.Context()); !errors.Is(err, errReclaimDisabled) || round.reclaimed || r.remote().End != 4 {
		t.Errorf("%+v: %v", r.remote(), err)
	}
	round.status.Frontiers.Start = 4
	if r.check(round.reclaim(t.Context())); !round.reclaimed {
		t.Error("readers wait for segments outside the gap")
	}
	r.config.Tier.CopyDisabled = false
	r.expect(0, 16)
}

func TestCorruptHoldDoesNotStopUploads(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreMetadata(func() {})
	r.check(flip(filepath.Join(r.store.dir, r.holds.Load().lasting[0].Key)))
	r.holds.Store(new(holds))
	must(r.loadHolds(t.Context()))
	if r.upkeep(); r.remote().End != 17 {
		t.Errorf("%+v", r.remote())
	}
}

func TestSegmentWithOtherOrMoreRecordsIsNoCopy(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.putForeign(0, 4, r.local[0].LeaderEpoch())
	round := r.round()
	round.remote, round.segments = r.remote(), r.segments()
	if use := must(round.useOutsideGap(t.Context(), segmentID(r.remote(), segment{Version: 99}))); use != segmentUnused {
		t.Errorf("other records: %d", use)
	}
	whole := segment{Version: 98, Next: 4}
	r.check(round.upload(t.Context(), r, &whole, new(engine.Reset)))
	round.segments = round.segments.below(2)
	if use := must(round.useOutsideGap(t.Context(), segmentID(r.remote(), whole))); use != segmentUnused {
		t.Errorf("an entry that was cut short: %d", use)
	}
}

func TestLeaderExaminesOnlyItsOwnPartition(t *testing.T) {
	h := hold{segments: []setAside{{ID: objectID{Topic: topicID}}, {ID: objectID{Topic: topicID, Partition: 1}}, {ID: objectID{Topic: meta.TopicID{2}, Partition: 1}}}}
	for i, s := range h.segments {
		if found := h.unexamined(s.ID.Topic, s.ID.Partition); !slices.Equal(found, h.segments[i:i+1]) {
			t.Errorf("%+v for %+v", found, s.ID)
		}
	}
}

func TestSegmentThatEndsAfterABatchDoesNotStopUploads(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.restoreMetadata(func() { r.check(os.Truncate(r.object("08.segment", 0), int64(len(r.local[8])))) }).upkeep()
	if !slices.Equal(r.bases(), []int64{0, 4, 12}) {
		t.Errorf("segments at %v", r.bases())
	}
}
