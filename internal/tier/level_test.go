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

// The backup is from before the claim, and the partition has not changed since, so only the claim tells them apart.
func TestUnfinalizedCopyLeavesAClaimedStoreAlone(t *testing.T) {
	for name, act := range destructive {
		t.Run(name, func(t *testing.T) {
			r := newUnstartedRig(t)
			r.launch()
			r.pass(time.Minute)
			c := r.withRemoteSegment().backUp()
			r.check(r.apply(meta.RaiseLevel{Level: meta.FeatureStoreClaims.Level()}))
			r.pass(10 * time.Minute)
			c.restart(1)
			act(c)
			c.expectMismatch(errOtherOwner)
			c.expectNoChange(errOtherOwner)
		})
	}
}

func TestUnusedStoreIsNotClaimed(t *testing.T) {
	r := newUnstartedRig(t)
	r.check(r.apply(meta.DeleteTopics{IDs: []meta.TopicID{topicID}}))
	r.check(r.apply(meta.RaiseLevel{Level: meta.LevelMax}))
	r.launch()
	if r.pass(time.Hour); len(r.objects()) > 0 {
		t.Errorf("objects %v", r.objects())
	}
}
