package tier

import (
	"maps"
	"testing"
	"time"

	"ringlog/meta"
)

func TestMetadataFromBeforeTheFirstTieredTopicReportsTheStore(t *testing.T) {
	for want, start := range map[error]func(*testing.T) *rig{errUnknownSegments: newInitialRig, errOtherOwner: newRig} {
		r := start(t).withRemoteSegment()
		objects, used := r.objects(), r.store.dir
		r.image = meta.NewImage()
		r.check(r.apply(meta.FormatCluster{ClusterID: "c"}))
		r.store.mount(t.TempDir())
		r.restart(1)
		if r.expectMismatch(nil); r.writable() != ErrWaiting || len(r.objects()) > 0 {
			t.Errorf("an unused store is writable (%v) or has %v", r.writable(), r.objects())
		}
		r.store.mount(used)
		r.expectMismatch(want)
		if r.pass(time.Hour); !maps.Equal(r.objects(), objects) || r.image.UsesRemoteStore() {
			t.Errorf("the store or the metadata has changed: %v", r.objects())
		}
		r.store.mount(t.TempDir())
		r.expectMismatch(nil)
	}
}
