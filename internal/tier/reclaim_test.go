package tier

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/meta"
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
