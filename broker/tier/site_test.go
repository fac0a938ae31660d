package tier

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/meta"
)

type whereabouts struct {
	hostName, machine, address string
	port                       int32
}

var home = whereabouts{"kafka-0", "m1", "10.0.0.1", 9092}

func (w whereabouts) site() site {
	return siteOf(w.hostName, w.machine, &meta.Broker{Host: w.address, Port: w.port})
}

// startAt starts the stopped broker, or a block-level clone of it.
func (r *rig) startAt(mount uint64, w whereabouts) *rig {
	c := r.backUp()
	if !c.image.Clustered() {
		c.check(c.apply(meta.StartBroker{ID: 1, Host: w.address, Port: w.port}))
	}
	c.options.HostName, c.options.Machine = w.hostName, w.machine
	if c.image.Clustered() { // this rig cannot register again
		image := c.options.Image
		c.options.Image = func() *meta.Image {
			current := image()
			self, _ := current.Broker(1)
			self.Host, self.Port = w.address, w.port
			return current
		}
	}
	return c.mountedAt(mount, 0)
}

func TestSiteTellsProbableClones(t *testing.T) {
	local := whereabouts{"a", "m1", "localhost", 9092}
	for name, c := range map[string]struct {
		before, now whereabouts
		clone       bool
	}{
		"reboot":                      {home, home, false},
		"reboot with a new lease":     {home, whereabouts{"kafka-0", "m1", "10.0.0.2", 9092}, false},
		"pod on another machine":      {home, whereabouts{"kafka-0", "m2", "10.0.0.2", 9092}, false},
		"container behind a name":     {home, whereabouts{"3f9a", "m2", "10.0.0.1", 9092}, false},
		"new local container":         {local, whereabouts{"b", "", "127.0.0.1", 9092}, false},
		"renamed laptop":              {local, whereabouts{"b", "m1", "localhost", 9092}, false},
		"clone of a virtual machine":  {home, whereabouts{"test", "m1", "10.0.0.2", 9092}, true},
		"clone beside the original":   {home, whereabouts{"kafka-0", "m1", "10.0.0.1", 9093}, true},
		"local clone on another host": {local, whereabouts{"b", "m2", "localhost", 9092}, true},
	} {
		if got := c.now.site().suggestsClone(c.before.site()); got != c.clone {
			t.Errorf("%s: clone %v", name, got)
		}
	}
}

// expectAfterTheDelay has retention delete all records, and lets the delay end.
func (r *rig) expectAfterTheDelay(kept bool) {
	r.t.Helper()
	r.config.RetentionMillis = 1
	r.upkeep()
	r.mountedAt(r.options.Mount, 2*deletionDelay).upkeep()
	held, unaccepted := r.Holding()
	if reasons := must(r.Held(r.t.Context())).Reasons; held != kept || unaccepted > 0 || (r.storedSegments() > 0) != kept || slices.Equal(reasons, []string{"copy"}) != kept {
		r.t.Fatalf("held %v for %v, objects %v", held, reasons, r.objects())
	}
	r.check(r.Release(r.t.Context()))
	if r.upkeep(); r.storedSegments() > 0 {
		r.t.Errorf("objects %v", r.objects())
	}
}

// settledAt returns the broker after a start that has left markers and no hold.
func (r *rig) settledAt(w whereabouts) *rig {
	r = r.startAt(1, w)
	r.check(r.Release(r.t.Context()))
	return r
}

var elsewhere = whereabouts{"test", "m2", "10.0.0.2", 9092}

func TestProbableCloneHoldsForGood(t *testing.T) {
	withUpload(t, func(r *rig) { r.settledAt(home).startAt(2, elsewhere).expectAfterTheDelay(true) })
}

func TestOriginalTakesItsStoreBackFromAProbableCloneWithoutLoss(t *testing.T) {
	r := newRig(t).withRemoteSegment().settledAt(home)
	c := r.startAt(2, elsewhere)
	destructive["delete"](c)
	c.upkeep()
	if r = r.startAt(1, home); r.take(meta.TakeoverIfComplete) != "" {
		t.Fatalf("%+v", r.image.RemoteStore())
	}
	r.expect(0, 4)
}

func TestRescheduledBrokerFreesSpace(t *testing.T) {
	withUpload(t, func(r *rig) {
		r.settledAt(home).startAt(2, whereabouts{"kafka-0", "m2", "10.0.0.2", 9092}).expectAfterTheDelay(false)
	})
}

func TestAnotherSiteOnTheSameMountOnlyDelays(t *testing.T) {
	withUpload(t, func(r *rig) {
		c := r.settledAt(home).startAt(1, elsewhere)
		if reasons := must(c.Held(t.Context())).Reasons; !slices.Equal(reasons, []string{"restart"}) {
			r.t.Errorf("reasons %v", reasons)
		}
		c.expectAfterTheDelay(false)
	})
}

func TestCopyOfAnOlderReleaseAtOtherAddressesHoldsForGood(t *testing.T) {
	newRig(t).withRemoteSegment().startAt(2, elsewhere).expectAfterTheDelay(true)
}

func TestReturningOriginalStopsTheDeletionsOfAnIdenticalClone(t *testing.T) {
	withUpload(t, func(r *rig) {
		r = r.settledAt(home)
		c := r.startAt(2, home)
		c.produce(4)
		c.upkeep()
		for range 2 {
			r = r.startAt(1, home)
			if r.round().run(t.Context()) == nil {
				r.t.Fatal("the original noticed nothing")
			}
			r.pass(time.Minute)
		}
		if delays := must(r.loadHolds(t.Context())).delays; len(delays) != 2 {
			r.t.Errorf("delays %v", delays)
		}
		c.expectAfterTheDelay(true)
	})
}

func TestRebootedBrokerWhoseMetadataLagsHoldsNothing(t *testing.T) {
	r := newRig(t).withRemoteSegment().settledAt(home)
	lagging := r.backUp()
	r.pass(time.Minute)
	lagging.options.Mount = 2
	if lagging.pass(2 * time.Second); lagging.Mismatch() == nil {
		t.Fatal("no mismatch")
	}
	if h := must(r.loadHolds(t.Context())); len(h.objects) > 0 || lagging.Superseded() {
		t.Errorf("holds %v, superseded %t", h.objects, lagging.Superseded())
	}
	if lagging.Checked() || !r.Checked() {
		t.Errorf("checked: %t with an undecided mismatch, %t with a match", lagging.Checked(), r.Checked())
	}
	if lagging.pass(time.Minute); !lagging.Superseded() || !lagging.Checked() {
		t.Error("a lasting mismatch is not reported")
	}
}

func TestReturningOriginalHoldsAfterTheDelayHasEnded(t *testing.T) {
	r := newRig(t).withRemoteSegment().settledAt(home)
	c := r.startAt(2, home).mountedAt(2, deletionDelay)
	r.startAt(1, home)
	c.expectAfterTheDelay(true)
}

func TestOriginalWithoutMarkersStopsTheDeletionsOfItsCopy(t *testing.T) {
	r, same := newRig(t).withRemoteSegment(), whereabouts{"a", "m1", "h", 1}
	c, original := r.startAt(2, same), r.backUp()
	original.register(1)
	original.options.Mount = 1
	original.at(7)
	c.expectAfterTheDelay(true)
}

func TestRehearsalBesideARebootedOriginalHoldsNothing(t *testing.T) {
	r := newRig(t).withRemoteSegment().settledAt(home)
	backup := r.backUp()
	r.at(1)
	r = r.startAt(2, home)
	backup.startAt(3, elsewhere).expectMismatch(errOtherOwner)
	files := backup.backUp()
	files.options.Mount = 4
	files.at(7).expectMismatch(errOtherOwner)
	r.expectAfterTheDelay(false)
}

func TestMarkerAndDelayFormatsAreStable(t *testing.T) {
	const fixture = "testdata/markers-1"
	r := newRig(t).withRemoteSegment().settledAt(home)
	r.check(r.addDelay(t.Context(), []uint64{7}))
	r.check(r.addEndlessDelay(t.Context(), []uint64{8}))
	written := os.DirFS(filepath.Join(r.store.dir, r.claimPrefix()))
	if *rewrite {
		r.check(os.Remove(filepath.Join(r.store.dir, r.claimKey(r.image.RemoteStore().Claim))))
		r.check(os.RemoveAll(fixture))
		r.check(os.CopyFS(filepath.Join(fixture, r.claimPrefix()), written))
	}
	store := r.store.dir
	r.store.mount(must(filepath.Abs(fixture)))
	listing := must(r.store.List(t.Context(), r.claimPrefix()))
	for _, object := range listing {
		if strings.Contains(object.Key, "/delay-") {
			continue // its name is random
		}
		if got, want := must(os.ReadFile(filepath.Join(store, object.Key))), must(os.ReadFile(filepath.Join(fixture, object.Key))); !slices.Equal(got, want) {
			t.Errorf("%s is %x, want %x", object.Key, got, want)
		}
	}
	r.owner.notePlaces(r.image, listing)
	if p := r.owner.place; !p.directory.marked || !p.mount.marked || !p.site.marked {
		t.Errorf("%+v", p)
	} else if s, _ := parseSite(p.site.key); s != home.site() {
		t.Errorf("%s has %v", p.site.key, s)
	}
	h := must(r.loadHolds(t.Context()))
	if h.damage != nil || len(h.delays) != 2 || h.delayedUntilMillis() != 604801000 || !h.delays[0].covers(objectID{Nonce: 7}) ||
		!h.delays[1].isEndless() || !h.delays[1].covers(objectID{Nonce: 8}) {
		t.Errorf("%+v", h)
	}
}
