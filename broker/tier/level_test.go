package tier

import (
	"testing"
	"time"

	"ringlog/meta"
)

// Without a claim, a current copy of the data directory could delete the remote records.
func TestStandaloneBrokerClaimsTheStoreOfItsTieredTopics(t *testing.T) {
	r := newUnstartedRig(t)
	r.launch()
	r.pass(time.Minute)
	if r.image.Level() != meta.FeatureStoreClaims.Level() || !r.image.RemoteStore().Claimed() {
		t.Fatalf("level %d, store %+v", r.image.Level(), r.image.RemoteStore())
	}
}

func TestUnusedStoreIsNotClaimed(t *testing.T) {
	r := newUnstartedRig(t)
	r.check(r.apply(meta.DeleteTopics{IDs: []meta.TopicID{topicID}}))
	r.launch()
	if r.pass(time.Hour); len(r.objects()) > 0 || r.image.Level() != meta.LevelInitial {
		t.Errorf("level %d, objects %v", r.image.Level(), r.objects())
	}
}
