package tier

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"ringlog/meta"
)

func TestAcceptingLossKeepsRecordsThatAreStillLocal(t *testing.T) {
	r := newRig(t)
	r.produce(12)
	r.expect(0, 12) // all records are in both tiers, and both retentions are unlimited
	r.check(os.Remove(r.object(".segment", 0)))
	r.take(meta.TakeoverAcceptingLoss)
	r.check(r.round().run(t.Context()))
	if r.start != 0 || r.remote().Start != 0 {
		t.Errorf("offsets 0-3 were local and are gone: local start %d, remote start %d", r.start, r.remote().Start)
	}
	r.expect(0, 12)
}

func TestOneMissingSegmentCostsOnlyItself(t *testing.T) {
	r := newRig(t)
	r.config.Tier.LocalBytes = 0
	r.produce(160)
	for r.start < 160 {
		r.check(r.round().run(t.Context()))
	}
	r.check(os.Remove(r.object(".segment", 0)))
	before := len(r.objects())
	r.elect()
	r.start = 0 // a replica that was down, and then kept its segments, leads
	r.check(r.round().run(t.Context()))
	after := len(r.objects())
	r.elect()
	r.start = 160 // the preferred leader returns
	r.produce(4)
	r.check(r.round().run(t.Context()))
	if next := must(r.downloadCatalogue(t.Context(), r.remote())).from(64)[0].Base; next != 64 || after < before {
		t.Errorf("%d objects became %d; the remote log has a gap from 64 to %d", before, after, next)
	}
}

func TestDeleteRecordsBeforeTheFirstClaimDoesNotPreventIt(t *testing.T) {
	r := newUnstartedRig(t)
	r.check(r.apply(meta.RaiseLevel{Level: meta.LevelFloor, Generation: [16]byte{1}})) // as at founding
	r.check(r.apply(meta.JoinCluster{ID: 1, PeerAddress: "h:2", Voters: 1}))
	r.launch()
	r.produce(8)
	r.trim(1)
	r.pass(0)
	r.expect(1, 8)
}

func TestFullStoreIsEmptiedAfterARestartOnceAClaimFits(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.store.beforePut = func(string) error { return io.ErrShortWrite }
	r.restart(1)
	r.check(r.apply(meta.DeleteTopics{IDs: []meta.TopicID{topicID}}))
	if r.pass(time.Hour); !errors.Is(r.writable(), io.ErrShortWrite) {
		t.Errorf("the broker reports %v", r.writable())
	}
	r.store.beforePut = nil
	r.pass(time.Minute)
	r.purge(t.Context(), nil)
	if objects := must(r.store.List(t.Context(), r.topicPrefix(topicID))); len(objects) > 0 {
		t.Errorf("the deleted topic keeps %d objects: %v", len(objects), r.writable())
	}
}

func TestUnmountDuringATakeoverErasesNothing(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	right := r.store.dir
	r.store.afterPut = once(".claim", func() { r.store.mount(t.TempDir()) })
	if r.take(meta.TakeoverAcceptingLoss) == "" {
		t.Error("the takeover was not rejected")
	}
	r.store.mount(right)
	r.expectMismatch(nil)
	r.check(r.round().run(t.Context()))
	if objects := must(r.store.List(t.Context(), r.topicPrefix(topicID))); r.remote().Empty() {
		t.Errorf("the intact store now has %d objects: %+v", len(objects), r.remote())
	}
}

func TestUnconfirmedClaimsAreNotForgotten(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.check(r.owner.putClaim(t.Context(), r.image.RemoteStore(), nil, 0)) // killed before the confirmation
	r.store.beforePut = func(string) error { return io.ErrShortWrite }
	for range pendingMax { // other brokers, or restarts, while the store rejects writes
		r.restart(1)
		r.pass(time.Minute)
	}
	r.store.beforePut = nil
	r.expectMismatch(nil)
}

func TestAcceptingLossDropsOnlyWhatTheLeaderLacks(t *testing.T) {
	r := newRig(t)
	r.produce(20)
	r.expect(0, 20)
	for _, n := range []int{3, 1, 0} {
		r.check(os.Remove(r.object(".segment", n)))
	}
	r.start, r.perSegment = 2, 5
	r.take(meta.TakeoverAcceptingLoss)
	r.produce(5)
	for more := true; more; {
		round := r.round()
		r.check(round.run(t.Context()))
		more = round.more
	}
	if r.expect(2, 25); r.start != 2 {
		t.Errorf("local start %d", r.start)
	}
}

func TestPartlyLocalSegmentCanStillBeRestored(t *testing.T) {
	r := newRig(t)
	r.produce(12)
	r.expect(0, 12)
	object := r.object(".segment", 0)
	data := must(os.ReadFile(object))
	r.check(os.Remove(object))
	r.start, r.config.Tier.LocalBytes = 2, 0
	r.check(r.round().run(t.Context()))
	r.check(os.WriteFile(object, data, 0o600))
	r.expect(0, 12)
}

func TestUnmountDuringARepairCommitsNothing(t *testing.T) {
	r := newRig(t).withRemoteSegment().withCopyInBothTiers()
	r.check(os.Remove(r.object(".segment", 1)))
	before := r.remote()
	r.store.before(".catalogue", func() { r.store.mount(t.TempDir()) })
	if r.take(meta.TakeoverAcceptingLoss) == "" || r.remote() != before {
		t.Errorf("%+v became %+v", before, r.remote())
	}
}

func TestConsentToLossIsForOneAttempt(t *testing.T) {
	for name, interrupt := range map[string]func(*rig){
		"restart": func(r *rig) { r.launch() },
		"failed write": func(r *rig) {
			r.store.beforePut = func(string) error { return io.ErrShortWrite }
			r.pass(0)
			r.store.beforePut = nil
		},
		"other controller": func(r *rig) {
			image := r.options.Image
			r.check(r.apply(meta.JoinCluster{ID: 1, PeerAddress: "h:2", Voters: 1}))
			r.options.Image = func() *meta.Image { return r.image.WithController(2) }
			r.pass(0)
			r.options.Image = image
		},
	} {
		r := newRig(t).withRemoteSegment()
		before, s := r.remote(), r.image.RemoteStore()
		s.Takeover = meta.TakeoverAcceptingLoss
		r.check(r.commitStore(t.Context(), s))
		interrupt(r)
		r.store.mount(t.TempDir())
		r.pass(time.Minute)
		if s = r.image.RemoteStore(); s.Takeover != meta.NoTakeover || s.Rejection == "" || r.remote() != before {
			t.Errorf("%s: %+v, %+v", name, s, r.remote())
		}
		if rejection := r.take(meta.TakeoverAcceptingLoss); rejection != "" {
			t.Errorf("%s: second request: %s", name, rejection)
		}
	}
}

func TestUpgradeAdoptsAStoreThatLacksASegment(t *testing.T) {
	r := newRig(t).withRemoteSegment().withCopyInBothTiers().unclaimed()
	r.check(os.Remove(r.object(".segment", 1)))
	r.expectMismatch(nil)
	r.expect(0, 12)
}

func TestStoredUnconfirmedClaimsAreBounded(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	for range pendingMax + 2 {
		r.launch()
		image, found, err := r.inspect(t.Context())
		r.check(err)
		r.check(r.owner.putClaim(t.Context(), image.RemoteStore(), found, 0))
	}
	if pending := r.image.RemoteStore().Pending; len(pending) != pendingMax {
		t.Errorf("%d pending claims", len(pending))
	}
	r.expectMismatch(nil)
}
