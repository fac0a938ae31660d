package tier

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// at gives the running process a place, and lets it check the store.
func (r *rig) at(place uint64) *rig {
	r.options.Place = place
	r.pass(time.Minute)
	r.pass(time.Minute)
	return r
}

// copyAt starts a copy of the stopped broker with the same addresses.
func (r *rig) copyAt(place uint64) *rig {
	c := r.backUp()
	if !c.image.Clustered() {
		c.register(1)
	}
	return c.at(place)
}

// upkeep runs a round, if the topic exists, and a purge.
func (r *rig) upkeep() {
	r.t.Helper()
	if _, exists := r.image.TopicByID(topicID); exists {
		r.check(r.round().run(r.t.Context()))
	}
	r.purge(r.t.Context(), r.purge(r.t.Context(), nil))
}

// exported returns the offsets in the segments that are set aside.
func (r *rig) exported() (offsets []int64) {
	r.t.Helper()
	for _, s := range must(r.Held(r.t.Context())).Segments {
		r.check(ExportSegment(r.t.Context(), r.store, s.Key, func(batch record.Batch) error {
			offsets = append(offsets, batch.BaseOffset())
			return nil
		}))
	}
	return offsets
}

// expectReleased checks that a release leaves only what the remote log uses.
func (r *rig) expectReleased() {
	r.t.Helper()
	r.check(r.Release(r.t.Context()))
	r.upkeep()
	left := must(r.store.List(r.t.Context(), r.topicPrefix(topicID)))
	if held, _ := r.Holding(); held || int64(len(left)) != r.remote().Segments+1 {
		r.t.Errorf("held %v, %+v, objects %v", held, r.remote(), left)
	}
}

func TestCopyOfAStoppedOriginalDeletesNothingOfIt(t *testing.T) {
	for name, act := range destructive {
		t.Run(name, func(t *testing.T) {
			r := newRig(t).at(1).withRemoteSegment()
			c := r.copyAt(2)
			act(c)
			c.upkeep()
			if held, unaccepted := c.Holding(); !held || unaccepted > 0 {
				t.Errorf("the copy holds: %v, with %d segments set aside", held, unaccepted)
			}
			r.restart(1)
			r.expectMismatch(errOtherOwner)
			if err := r.Release(t.Context()); !errors.Is(err, errOtherOwner) {
				t.Errorf("a release without the claim returned %v", err)
			}
			if rejection := r.take(meta.TakeoverIfComplete); rejection != "" {
				t.Fatal(rejection)
			}
			r.expect(0, 4)
			r.expectReleased()
			r.expect(0, 4)
		})
	}
}

func TestRestartInPlaceHoldsNothing(t *testing.T) {
	withUpload(t, func(r *rig) {
		r = r.at(1).copyAt(1)
		r.config.RetentionMillis = 1
		if r.expect(4, 4); len(must(r.store.List(t.Context(), r.topicPrefix(topicID)))) > 0 {
			t.Errorf("objects %v", r.objects())
		}
	})
}

func TestCopyOfAnUnclaimedStoreKeepsTheOriginalsRecords(t *testing.T) {
	for name, act := range destructive {
		t.Run(name, func(t *testing.T) {
			r := newRig(t).withRemoteSegment().at(1).unclaimed()
			c := r.copyAt(2)
			act(c)
			c.expectNoChange(errMoved)
			if rejection := c.take(meta.TakeoverIfComplete); rejection != "" {
				t.Fatal(rejection)
			}
			c.at(2).upkeep()
			r.expectMismatch(errOtherOwner)
			if rejection := r.take(meta.TakeoverIfComplete); rejection != "" {
				t.Fatal(rejection)
			}
			r.expect(0, 4)
		})
	}
}

func TestOriginalTakesTheStoreFromACopyThatUploadedFirst(t *testing.T) {
	r := newUnstartedRig(t)
	r.launch()
	c := r.copyAt(2).withRemoteSegment()
	r.produce(8)
	r.at(1).expectNoChange(errOtherOwner)
	r.take(meta.TakeoverIfComplete)
	r.expect(0, 8)
	if c.take(meta.TakeoverIfComplete) != "" || len(c.exported()) != 4+8 {
		t.Errorf("%+v, exported %v", c.image.RemoteStore(), c.exported())
	}
}

func TestTakeoverSetsAsideLaterUploads(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	c := r.backUp()
	r.pass(time.Minute)
	for end := int64(8); end <= 16; end += 4 {
		r.produce(4)
		r.expect(0, end)
	}
	later := filepath.Join(r.store.dir, r.segmentKey(meta.RemoteLog{Topic: meta.TopicID{9}}, segment{Version: 2}))
	r.check(errors.Join(os.MkdirAll(filepath.Dir(later), 0o700), os.WriteFile(later, nil, 0o600)))
	c.restart(1)
	for range 2 {
		c.take(meta.TakeoverIfComplete)
	}
	c.expect(0, 4)
	if _, unaccepted := c.Holding(); unaccepted != 4 || len(c.holds.Load().objects) != 1 {
		t.Fatalf("%+v", c.holds.Load())
	}
	held := must(c.Held(t.Context())).Segments
	if held[0].Topic != "t" || held[0].FirstOffset != 4 || !strings.HasPrefix(held[3].Topic, "0900") {
		t.Errorf("%+v", held)
	}
	c.expectReleased()
	if _, err := os.Stat(later); err == nil {
		t.Error("the segment of an unknown topic is left")
	}
}

func TestRepairOfTheOwnStoreHoldsNothing(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.take(meta.TakeoverIfComplete)
	if held, _ := r.Holding(); held {
		t.Errorf("%+v", r.holds.Load())
	}
}

func TestGarbageIsStillDeletedUnderAHold(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.restart(1)
	r.take(meta.TakeoverIfComplete)
	before := len(must(r.store.List(t.Context(), r.topicPrefix(topicID))))
	r.produce(4)
	r.store.beforePut = func(key string) error {
		if strings.HasSuffix(key, ".catalogue") {
			return os.ErrDeadlineExceeded
		}
		return nil
	}
	for range 3 {
		if r.round().run(t.Context()) == nil {
			t.Fatal("the upload succeeded")
		}
	}
	r.store.beforePut = nil
	if r.expect(0, 8); len(must(r.store.List(t.Context(), r.topicPrefix(topicID)))) != before+2 {
		t.Errorf("objects %v", r.objects())
	}
}

func TestCorruptHoldExemptsEverythingUntilItIsReleased(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.restart(1)
	r.take(meta.TakeoverIfComplete)
	r.check(os.Truncate(filepath.Join(r.store.dir, r.holds.Load().objects[0].Key), 20))
	r.restart(1)
	r.pass(time.Minute)
	r.trim(4)
	r.produce(4)
	r.expect(4, 8)
	if segments := must(filepath.Glob(filepath.Join(r.store.dir, r.prefix(r.remote()), "*.segment"))); len(segments) != 2 || must(r.Held(t.Context())).Error == "" {
		t.Errorf("segments %v", segments)
	}
	if _, unaccepted := r.Holding(); unaccepted == 0 {
		t.Error("a hold that may list records does not fail the status")
	}
	r.expectReleased()
}

func TestDivergedRemoteRecordsAreSetAside(t *testing.T) {
	r := newRig(t)
	r.produce(8)
	r.expect(0, 8)
	r.local = r.local[:2]
	r.elect()
	r.produce(10)
	r.expect(0, 12)
	if got := r.exported(); !slices.Equal(got, []int64{0, 1, 2, 3, 4, 5, 6, 7}) {
		t.Errorf("exported %v", got)
	}
	r.expectReleased()
}

func TestRollbackWithoutAClaimSetsAsideTheNextCommit(t *testing.T) {
	r := newRig(t)
	var backup *meta.Image
	r.store.before(".segment", func() { backup = r.image })
	r.withRemoteSegment()
	r.image, r.local, r.start = backup, nil, 0
	r.unclaimed().restart(1)
	r.pass(time.Minute)
	first := r.round()
	first.unchecked = true
	if r.check(first.run(t.Context())); len(r.exported()) != 4 {
		t.Errorf("exported %v", r.exported())
	}
}

func TestExportOmitsAbortedRecordsAndDetectsCorruption(t *testing.T) {
	r := newRig(t)
	for offset := range int64(4) { // the rig's log has an aborted transaction of producer 7 from offset 2 on
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: offset, LeaderEpoch: r.round().leaderEpoch(), Idempotent: true, Transactional: true, ProducerID: 7 + offset/3})
		b.Append(1, nil, []byte("value"))
		r.local = append(r.local, must(b.Build()))
	}
	r.upkeep()
	file := r.object(".segment", 0)
	var offsets []int64
	export := func() error {
		return ExportSegment(t.Context(), r.store, must(filepath.Rel(r.store.dir, file)), func(batch record.Batch) error {
			offsets = append(offsets, batch.BaseOffset())
			return nil
		})
	}
	if r.check(export()); !slices.Equal(offsets, []int64{0, 1, 3}) {
		t.Errorf("exported %v", offsets)
	}
	data := must(os.ReadFile(file))
	data[record.HeaderBytes+2] ^= 1
	if r.check(os.WriteFile(file, data, 0o600)); !errors.Is(export(), engine.ErrCorrupt) {
		t.Error("a corrupt batch was exported")
	}
}

func TestHoldFormatIsStable(t *testing.T) {
	r := newUnstartedRig(t)
	r.launch()
	want := hold{[]holdReason{heldForTakeover}, []uint64{7}, []setAside{{objectID{topicID, 1, 2, 3, 4}, heldForRewind, true, segmentUnused}}}
	if *rewrite {
		r.store.mount(must(filepath.Abs("testdata/hold-1")))
		r.check(r.addHold(t.Context(), want))
	}
	r.store.mount(must(filepath.Abs("testdata/hold-1")))
	got := must(r.loadHolds(t.Context()))
	if !slices.Equal(got.reasons, want.reasons) || !slices.Equal(got.nonces, want.nonces) || !slices.Equal(got.segments, want.segments) ||
		!got.exempts(objstore.Object{Key: r.catalogueKey(meta.RemoteLog{Topic: topicID, Nonce: 7})}) {
		t.Errorf("%+v", got)
	}
}
