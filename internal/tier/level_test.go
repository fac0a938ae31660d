package tier

import (
	"testing"
	"time"

	"ringlog/meta"
)

// A claim is stored in a format that the previous release cannot read, and nobody has asked for it.
func TestStandaloneBrokerClaimsNoStoreUntilFinalized(t *testing.T) {
	r := newUnstartedRig(t)
	r.launch()
	r.pass(time.Minute)
	r.withRemoteSegment().pass(10 * time.Minute)
	if r.image.Level() != meta.LevelInitial || r.image.RemoteStore().Version != 0 {
		t.Fatalf("level %d, store %+v", r.image.Level(), r.image.RemoteStore())
	}
	r.check(r.apply(meta.RaiseLevel{Level: meta.FeatureStoreClaims.Level()}))
	if r.pass(10 * time.Minute); !r.image.RemoteStore().Claimed() {
		t.Errorf("after finalization: %+v", r.image.RemoteStore())
	}
}
