package tier

import (
	"context"
	"slices"
	"testing"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

// versionedStore counts the delete markers that listings pass over.
type versionedStore struct {
	objstore.Store
	mayErase bool
	markers  []string
	passed   int
}

func (s *versionedStore) List(ctx context.Context, prefix string) ([]objstore.Object, error) {
	return s.ListAfter(ctx, prefix, "")
}

func (s *versionedStore) ListAfter(ctx context.Context, prefix, after string) ([]objstore.Object, error) {
	for _, key := range s.markers {
		if key > after {
			s.passed++
		}
	}
	objects, err := s.Store.List(ctx, prefix)
	return slices.DeleteFunc(objects, func(object objstore.Object) bool { return object.Key <= after }), err
}

func (s *versionedStore) Erase(ctx context.Context, key string) error {
	if !s.mayErase {
		s.markers = append(s.markers, key)
	}
	return s.Store.Delete(ctx, objstore.Object{Key: key})
}

func (s *versionedStore) Delete(ctx context.Context, object objstore.Object) error {
	s.markers = append(s.markers, object.Key)
	return s.Store.Delete(ctx, object)
}

func TestIdleCostDoesNotGrowWithRenewals(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	older, twin := r.copyStore(), r.backUp()
	store := &versionedStore{Store: r.store}
	r.options.Store = store
	renew := func(times int) (passed int) {
		for range times {
			store.passed = 0
			r.pass(time.Minute)
			must(r.loadHolds(t.Context()))
		}
		return store.passed
	}
	first := r.image.RemoteStore().Claim.Sequence
	if young, old := renew(listedSequences+2), renew(4); young == 0 || old != young {
		t.Errorf("a renewal passed over %d markers, and later over %d", young, old)
	}
	markers := len(store.markers)
	store.mayErase = true
	renew(2)
	_, found, err := r.inspect(t.Context())
	if current := r.image.RemoteStore().Claim; err != nil || current.Sequence < first+listedSequences+8 || !slices.Equal(found, []meta.StoreClaim{current}) {
		t.Fatalf("claims %v, current %v, error %v", found, current, err)
	}
	if len(store.markers) != markers {
		t.Errorf("renewals left %v", store.markers[markers:])
	}
	twin.expectMismatch(errOtherOwner) // it lists everything, as older releases do
	r.store.mount(older)
	r.expectMismatch(errOlderStore)
}
