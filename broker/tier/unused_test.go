package tier

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ringlog/meta"
)

// restoreBeforeTheTopic starts the broker with metadata that has no topic.
func (r *rig) restoreBeforeTheTopic() *rig {
	r.image = meta.NewImage()
	r.check(r.apply(meta.FormatCluster{ClusterID: "c"}))
	r.check(r.apply(meta.RaiseLevel{Level: meta.LevelFloor}))
	r.restart(1)
	return r
}

func TestMetadataFromBeforeTheFirstTieredTopicReportsTheStore(t *testing.T) {
	for want, claimed := range map[error]bool{errUnknownSegments: false, errOtherOwner: true} {
		r := newRig(t).withRemoteSegment()
		if !claimed {
			r.unclaimed()
		}
		objects, used := r.objects(), r.store.dir
		r.store.mount(t.TempDir())
		if r.restoreBeforeTheTopic().expectMismatch(nil); r.storeErr != ErrWaiting || len(r.objects()) > 0 {
			t.Errorf("an unused store counts as compared (%v) or has %v", r.storeErr, r.objects())
		}
		r.store.mount(used)
		r.expectMismatch(want)
		if r.pass(time.Hour); r.image.UsesRemoteStore() {
			t.Error("the metadata has changed")
		}

		r.createTopic("t", meta.TopicID{9})
		r.restart(1)
		if r.expectMismatch(want); !maps.Equal(r.objects(), objects) {
			t.Errorf("the store has changed: %v", r.objects())
		}
		if reason := r.take(meta.TakeoverIfComplete); reason != "" {
			t.Fatal(reason)
		}
		r.expectMismatch(nil)
		if _, setAside := r.Holding(); setAside != 1 {
			t.Errorf("%d segments are set aside", setAside)
		}
	}
}

func TestLoneSegmentIsNoMismatch(t *testing.T) {
	r := newRig(t).withRemoteSegment().unclaimed()
	for _, path := range must(filepath.Glob(filepath.Join(r.store.dir, r.prefix(r.remote()), "*.catalogue"))) {
		r.check(os.Remove(path))
	}
	r.restoreBeforeTheTopic().expectMismatch(nil)
}

func TestHeldSegmentsOfAnUnusedStoreAreNoMismatch(t *testing.T) {
	r := newRig(t).withRemoteSegment().unclaimed()
	r.check(r.holdStore(t.Context(), heldForCopy, true, false))
	r.restoreBeforeTheTopic().expectMismatch(nil)
	if held, _ := r.Holding(); !held {
		t.Error("the hold is not reported")
	}
}

func TestUnusedStoreIsUncheckedUntilItIsListed(t *testing.T) {
	r := newRig(t).withRemoteSegment().restoreBeforeTheTopic()
	for dir, superseded := range map[string]bool{r.store.dir: true, t.TempDir(): false} {
		r.store.mount(os.DevNull) // not a directory
		if r.restart(1); r.Checked() {
			t.Error("a store that cannot be listed counts as checked")
		}
		r.store.mount(dir)
		if r.pass(0); !r.Checked() || r.Superseded() != superseded {
			t.Errorf("checked %t, superseded %t, want %t", r.Checked(), r.Superseded(), superseded)
		}
	}
}
