package tier

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"ringlog/meta"
)

func (r *rig) configOf(topic *meta.Topic) meta.TopicConfig {
	if topic.ID == (meta.TopicID{}) {
		return r.defaults
	}
	return r.config
}

func (r *rig) expectKept(segments int, reported bool) {
	r.t.Helper()
	r.upkeep()
	if _, kept := r.Delays(); r.storedSegments() != segments || (kept > 0) != reported {
		r.t.Fatalf("reported until %d, objects %v; want %d segments, reported %t", kept, r.objects(), segments, reported)
	}
}

func TestOrdinaryExpiryGoesOnAfterAReboot(t *testing.T) {
	withUpload(t, func(r *rig) {
		r.config.RetentionMillis = time.Hour.Milliseconds()
		r = r.cloneAt(2, 0)
		r.expectKept(1, false)
		r.mountedAt(2, 2*time.Hour).expectKept(0, false)
	})
	withUpload(t, func(r *rig) {
		r.config.RetentionBytes = r.remote().Bytes
		r = r.cloneAt(2, 0)
		r.produce(4)
		r.expect(4, 8)
		r.expectKept(1, false)
	})
}

func TestDelayKeepsAndReportsWhatAUserDeletes(t *testing.T) {
	for name, act := range map[string]func(*rig){
		"time":    destructive["retention"],
		"disable": destructive["disable"],
		"size":    func(r *rig) { r.config.RetentionBytes = 0 },
		"trim":    func(r *rig) { r.trim(4) },
		"delete": func(r *rig) {
			destructive["delete"](r)
			r.check(r.purgeTopic(r.t.Context(), r.remote(), true))
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t).withRemoteSegment()
			r.config.RetentionMillis = time.Hour.Milliseconds()
			r = r.cloneAt(2, 0)
			act(r)
			r.expectKept(1, true)
			r = r.cloneAt(2, time.Second)
			r.expectKept(1, true)
			r.check(r.Release(t.Context()))
			r.expectKept(0, false)
		})
	}
}

func TestSecondRebootDoesNotMakeAShorterRetentionOrdinary(t *testing.T) {
	withUpload(t, func(r *rig) {
		r = r.cloneAt(2, 0)
		r.config.RetentionMillis = 1
		r.cloneAt(3, time.Second).expectKept(1, true)
	})
}

// withOldDelay rewrites the delay as it was stored below feature level 4.
func (r *rig) withOldDelay() *rig {
	d := must(r.loadHolds(r.t.Context())).delays[0]
	r.check(r.store.Delete(r.t.Context(), d.object))
	name := func(bytes int) string { return fmt.Sprintf(delayName, d.untilMillis, 1, bytes) }
	r.check(r.putHold(r.t.Context(), name, formatVersion, hold{reasons: []holdReason{heldForRestart}, nonces: d.nonces}))
	return r
}

func TestExpiryAfterALaterRestartNeedsTheStoredRetention(t *testing.T) {
	rebooted := func() *rig {
		r := newRig(t).withRemoteSegment()
		r.config.RetentionMillis = time.Hour.Milliseconds()
		return r.cloneAt(2, 0)
	}
	rebooted().cloneAt(2, 2*time.Hour).expectKept(0, false)
	rebooted().withOldDelay().cloneAt(2, 2*time.Hour).expectKept(1, true)
	rebooted().withOldDelay().mountedAt(2, 2*time.Hour).expectKept(0, false)
}

func TestEndlessDelayLetsNothingExpire(t *testing.T) {
	withUpload(t, func(r *rig) {
		r.config.RetentionMillis = time.Hour.Milliseconds()
		r = r.cloneAt(2, 0)
		r.check(r.addEndlessDelay(t.Context(), []uint64{r.segments()[0].Nonce}))
		if r.mountedAt(2, 2*time.Hour).upkeep(); len(r.segments()) != 0 || r.storedSegments() != 1 {
			r.t.Errorf("segments %v, objects %v", r.segments(), r.objects())
		}
	})
}

func TestShorterDefaultRetentionAtTheStartIsNotOrdinary(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.config.RetentionMillis = 1
	r.defaults = r.config
	r.cloneAt(2, 0).expectKept(1, true)
}

func TestOrdinaryExpiryGoesOnAfterTheClaimOfAnOlderRelease(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	key := r.claimKey(r.image.RemoteStore().Claim)
	r.check(os.WriteFile(filepath.Join(r.store.dir, key), sealFrame(key, newFrame()), 0o600))
	r.config.RetentionMillis = 1
	r.cloneAt(2, 0).expectKept(0, false)
}

func TestDelayIsAnnouncedBeforeItIsStored(t *testing.T) {
	r := newRig(t).withRemoteSegment().backUp()
	r.register(1)
	r.options.Mount = 2
	r.pass(0)
	if until, _ := r.Delays(); until != 1000+deletionDelay.Milliseconds() || len(r.holds.Load().delays) > 0 {
		t.Errorf("until %d, objects %v", until, r.objects())
	}
}

func TestRetentionFormatsAreStable(t *testing.T) {
	const fixture = "testdata/retention-2"
	r, want := newRig(t), retention{topicID, 2, 3, true}
	r.store.mount(must(filepath.Abs(fixture)))
	key := r.claimKey(meta.StoreClaim{Sequence: 1, Nonce: 1})
	if *rewrite {
		r.check(os.RemoveAll(filepath.Join(fixture, "c")))
		r.check(r.addDelay(t.Context(), []uint64{7}, want))
		r.check(r.store.Put(t.Context(), key, bytes.NewReader(r.claimFrame(key))))
	}
	if stored := must(os.ReadFile(filepath.Join(fixture, key))); !bytes.Equal(r.claimFrame(key), stored) {
		t.Errorf("the claim is %x, want %x", r.claimFrame(key), stored)
	}
	if h := must(r.loadHolds(t.Context())); len(h.delays) != 1 || !slices.Equal(h.delays[0].retention, []retention{want}) {
		t.Errorf("%+v", h)
	}
}
