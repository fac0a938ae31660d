package tier

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/meta"
)

func TestWrongStoreChangesNothingUntilTheRightOneReturns(t *testing.T) {
	for _, wrong := range []string{"empty", "absent", "older"} {
		for _, when := range []string{"unnoticed", "noticed", "at startup"} {
			t.Run(wrong+" "+when, func(t *testing.T) {
				withUpload(t, func(r *rig) {
					right := r.store.dir
					dir := map[string]string{"empty": t.TempDir(), "absent": filepath.Join(t.TempDir(), "gone"), "older": r.copyStore()}[wrong]
					r.pass(time.Minute)
					r.produce(4)
					r.expect(0, 8)
					r.produce(4)
					switch r.store.mount(dir); when {
					case "noticed":
						r.pass(time.Minute)
					case "at startup":
						r.restart(1)
					}
					r.expectNoChange(errMismatch)
					r.expectMismatch(errMismatch)
					if _, err := os.Stat(dir); wrong == "absent" && err == nil {
						r.t.Error("the missing directory was created")
					}
					r.store.mount(right)
					r.expectMismatch(nil)
					r.catalogues.remove(cacheKey{object: r.catalogueKey(r.remote())}) // a failed download is cached briefly
					r.expect(0, 12)
				})
			})
		}
	}
}

func TestFirstUploadOfAPartitionNeedsTheRightStore(t *testing.T) {
	withUpload(t, func(r *rig) {
		r.createTopic("u", meta.TopicID{2})
		r.store.mount(r.t.TempDir())
		other := r.round()
		other.Topic, _ = r.image.Topic("u")
		r.produce(4)
		if err := other.run(r.t.Context()); !errors.Is(err, errMismatch) || len(r.objects()) > 0 || r.start != 4 {
			r.t.Errorf("%v, objects %v, local start %d", err, r.objects(), r.start)
		}
	})
}

func TestStoreSwappedDuringACommit(t *testing.T) {
	for _, comesBack := range []bool{false, true} {
		withUpload(t, func(r *rig) {
			right := r.store.dir
			r.store.before(".catalogue", func() { r.store.mount(r.t.TempDir()) })
			if comesBack {
				r.store.afterPut = once(".catalogue", func() { r.store.mount(right) })
			}
			r.produce(4)
			if err := r.round().run(r.t.Context()); err == nil || r.remote().End != 4 {
				r.t.Fatalf("%v, %+v", err, r.remote())
			}
			r.store.mount(right)
			r.expect(0, 8)
		})
	}
}

func TestSegmentThatWentToAnotherStoreIsUploadedAgain(t *testing.T) {
	withUpload(t, func(r *rig) {
		right := r.store.dir
		r.store.before(".segment", func() { r.store.mount(r.t.TempDir()) })
		r.store.afterPut = once(".segment", func() { r.store.mount(right) })
		r.produce(4)
		if r.check(r.round().run(r.t.Context())); r.start != 4 {
			r.t.Fatalf("local start %d, %+v", r.start, r.remote())
		}
		r.expect(0, 8)
	})
}

// withCopyInBothTiers uploads the offsets 4 to 11 and leaves them due for local deletion.
func (r *rig) withCopyInBothTiers() *rig {
	r.config.Tier.LocalBytes = -1
	r.produce(8)
	r.expect(0, 12)
	r.config.Tier.LocalBytes = 0
	return r
}

func TestLeaderKeepsSegmentsThatItCannotFindRemotely(t *testing.T) {
	withUpload(t, func(r *rig) {
		right := r.withCopyInBothTiers().store.dir
		r.store.mount(r.t.TempDir())
		r.expectNoChange(errMismatch)
		r.store.mount(right)
		r.config.Tier.CopyDisabled = true
		r.check(os.Remove(r.object(".segment", 1)))
		r.expectNoChange(errNotStored)
	})
}

func TestLeaderWaitsForFollowersExceptForRetention(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.followersErr = errors.New("another store")
	r.produce(8)
	if err := r.round().run(t.Context()); err != r.followersErr || r.start != 4 || r.remote().End != 12 {
		t.Fatalf("%v, local start %d, %+v", err, r.start, r.remote())
	}
	r.trim(8)
	if err := r.round().run(t.Context()); err != r.followersErr || r.start != 8 {
		t.Fatalf("%v, local start %d", err, r.start)
	}
}

func (r *rig) trim(offset int64) {
	r.check(r.apply(meta.ChangeRemoteLog{Op: meta.RemoteTrim, LeaderEpoch: r.round().leaderEpoch(), Log: meta.RemoteLog{Topic: topicID, Start: offset}}))
}

func TestFollowerDeletesOnlyWhatItFinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t).withRemoteSegment().withCopyInBothTiers()
		expect := func(from, to, want int64) {
			t.Helper()
			<-time.After(2 * confirmationLife)
			r.DeleteLimit(r.remote(), from, to)
			synctest.Wait()
			if got := r.DeleteLimit(r.remote(), from, to); got != want {
				t.Errorf("of [%d, %d), the follower may delete up to %d, want %d", from, to, got, want)
			}
			synctest.Wait()
		}
		expect(0, 8, 8)
		expect(0, 16, 12)
		expect(12, 16, 12)
		<-time.After(2 * confirmationLife)
		r.DeleteLimit(r.remote(), 0, 12)
		if synctest.Wait(); r.DeleteLimit(r.remote(), 0, 4) != 4 {
			t.Error("the follower may delete more than a new leader has")
		}
		r.DeleteLimit(r.remote(), 8, 12)
		if synctest.Wait(); r.DeleteLimit(r.remote(), 0, 12) != 0 {
			t.Error("a check of later offsets allowed the deletion of earlier ones")
		}
		r.check(os.Truncate(r.object(".segment", 1), 10))
		expect(0, 12, 4)
		r.store.mount(t.TempDir())
		expect(0, 12, 0)
		r.expectMismatch(errMismatch)
	})
}

// destructive lists what makes a broker delete objects.
var destructive = map[string]func(*rig){
	"upload":    func(r *rig) { r.produce(4) },
	"retention": func(r *rig) { r.config.RetentionMillis = 1 },
	"disable":   func(r *rig) { r.config.Tier.Enabled = false },
	"delete":    func(r *rig) { r.check(r.apply(meta.DeleteTopics{IDs: []meta.TopicID{topicID}})) },
}

func TestOutdatedCopyChangesNothing(t *testing.T) {
	for name, act := range destructive {
		t.Run(name, func(t *testing.T) {
			withUpload(t, func(r *rig) {
				c := r.backUp()
				r.pass(time.Minute)
				r.produce(4)
				r.expect(0, 8)
				c.restart(1)
				c.pass(time.Hour)
				act(c)
				c.expectNoChange(errMismatch)
				r.produce(4)
				r.expect(0, 12)
			})
		})
	}
}

func TestFreshCopyLosesToTheRunningOriginal(t *testing.T) {
	for name, act := range destructive {
		t.Run(name, func(t *testing.T) {
			r := newRig(t).withRemoteSegment()
			c := r.backUp()
			c.restart(1)
			act(c)
			c.pass(2 * time.Second)
			c.expectNoChange(ErrWaiting)
			r.pass(time.Second)
			c.expectMismatch(errOtherOwner)
			c.expectNoChange(errOtherOwner)
			if err := c.Probe(t.Context()); !errors.Is(err, errOtherOwner) {
				t.Errorf("the probe returned %v", err)
			}
			r.expectMismatch(nil)
			r.expect(0, 4)
		})
	}
}

func TestCopyAtOtherAddressesLosesToAnOriginalThatStartsLater(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	c := r.backUp()
	c.restart(2)
	c.pass(11 * time.Second)
	r.restart(1)
	r.pass(3 * time.Second)
	c.expectMismatch(errOtherOwner)
	r.expect(0, 4)
	r.restart(3) // without a rival, a moved broker only waits longer
	r.pass(12 * time.Second)
	r.expect(0, 4)
}

func TestCopyWaitsByTheOriginalsPeriodAndAgainAfterAnOutage(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.owner.period = 10 * time.Second
	r.pass(time.Minute)
	c := r.backUp()
	c.restart(1)
	c.pass(29 * time.Second)
	c.store.mount(t.TempDir())
	c.pass(0)
	c.store.mount(r.store.dir)
	c.pass(29 * time.Second)
	c.expectNoChange(ErrWaiting)
}

func TestSimultaneousClaimsHaveOneWinner(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	c := r.backUp()
	c.restart(1)
	c.store.before(".claim", func() { r.pass(time.Second) })
	c.expectMismatch(errOtherOwner)
	r.expectMismatch(nil)

	c = r.backUp()
	c.restart(1)
	r.store.before(".claim", func() { c.pass(time.Minute) })
	r.expectMismatch(errOtherOwner)
	c.expectMismatch(nil)
}

func TestLoserWithdrawsItsClaim(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	c := r.backUp()
	c.restart(1)
	rival := filepath.Join(r.store.dir, r.claimKey(meta.StoreClaim{Sequence: 1000}))
	c.store.before(".claim", func() { r.check(os.WriteFile(rival, nil, 0o600)) })
	c.expectMismatch(errOtherOwner)
	r.check(os.Remove(rival))
	r.expectMismatch(nil)
}

func TestInterruptedRenewalsAreNotTakenForARival(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	for range 3 {
		image := r.image
		r.store.afterPut = func(string) { image = r.image }
		before := r.copyStore()
		r.pass(time.Minute)
		r.check(os.CopyFS(filepath.Join(before, "new"), os.DirFS(filepath.Join(r.store.dir, r.claimPrefix()))))
		for _, claim := range must(filepath.Glob(filepath.Join(before, "new", "*"))) {
			r.check(os.Rename(claim, filepath.Join(before, r.claimPrefix(), filepath.Base(claim))))
		}
		r.image, r.store.afterPut = image, nil // killed between the upload and its confirmation
		r.store.mount(before)
		r.restart(1)
	}
	r.expectMismatch(nil)
	if claims := must(r.store.List(t.Context(), r.claimPrefix())); len(claims) != 1 || len(r.image.RemoteStore().Pending) > 0 {
		t.Errorf("claims %v, record %+v", claims, r.image.RemoteStore())
	}
}

func TestFullStoreCanStillBeEmptied(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.store.beforePut = func(string) error { return io.ErrShortWrite }
	r.pass(time.Minute)
	r.pass(time.Minute)
	r.config.RetentionMillis = 1
	if r.expect(4, 4); len(r.image.RemoteStore().Pending) != 1 {
		t.Errorf("%+v", r.image.RemoteStore())
	}
}

func TestOtherGenerationWaitsForATakeover(t *testing.T) {
	for _, claimed := range []bool{true, false} {
		r := newRig(t).withRemoteSegment()
		if !claimed {
			r.check(os.RemoveAll(filepath.Join(r.store.dir, r.claimPrefix())))
			r.check(r.commitStore(t.Context(), meta.RemoteStore{Version: r.image.RemoteStore().Version}))
		}
		r.check(r.apply(meta.RaiseLevel{Level: meta.LevelFloor, Generation: [16]byte{1}}))
		r.restart(1)
		r.produce(4)
		r.expectMismatch(errRecovered)
		r.expectNoChange(errRecovered)
		r.image = r.image.WithStoreTakeover()
		r.restart(1)
		r.expect(0, 8)
	}
}

func TestUpgradeAdoptsOnlyAStoreWithTheCommittedCatalogues(t *testing.T) {
	for name, damage := range map[string]func(*rig){
		"empty":     func(r *rig) { r.store.mount(t.TempDir()) },
		"catalogue": func(r *rig) { r.check(os.Truncate(r.object(".catalogue", 0), 20)) },
		"later": func(r *rig) {
			r.check(os.WriteFile(filepath.Join(r.store.dir, r.catalogueKey(meta.RemoteLog{Topic: topicID, Version: 99})), nil, 0o600))
		},
	} {
		r := newRig(t).withRemoteSegment().withCopyInBothTiers().unclaimed()
		right := r.copyStore()
		damage(r)
		r.expectMismatch(errMismatch)
		if r.pass(0); r.image.RemoteStore().Claimed() || r.Mismatch() == nil {
			t.Errorf("%s: %+v, %v", name, r.image.RemoteStore(), r.Mismatch())
		}
		r.expectNoChange(errMismatch)
		r.store.mount(right)
		r.expectMismatch(nil)
		r.expect(0, 12)
	}
}

func TestUnusedStoreIsNotClaimed(t *testing.T) {
	r := newUnstartedRig(t)
	r.check(r.apply(meta.DeleteTopics{IDs: []meta.TopicID{topicID}}))
	r.launch()
	if r.pass(time.Hour); r.image.RemoteStore().Claimed() || len(r.objects()) > 0 {
		t.Errorf("store %+v, objects %v", r.image.RemoteStore(), r.objects())
	}
}

func TestRestoredBrokerTakesTheStoreAndStopsTheOther(t *testing.T) {
	r := newRig(t).withRemoteSegment().withCopyInBothTiers()
	c := r.backUp()
	r.pass(time.Minute)
	r.produce(8)
	r.trim(4)
	r.expect(4, 20)
	c.restart(1)
	if rejection := c.take(meta.TakeoverIfComplete); rejection != "" || c.remote().End != 12 {
		t.Fatalf("%q, %+v", rejection, c.remote())
	}
	c.expect(4, 12)
	r.produce(4)
	r.expectNoChange(errOtherOwner)
	c.produce(8)
	c.expect(4, 20)
}

func TestTakeoverOutranksARenewalInProgress(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	c := r.backUp()
	c.restart(1)
	c.store.before(".claim", func() { r.pass(time.Minute); r.pass(time.Minute) })
	c.take(meta.TakeoverIfComplete)
	r.expectMismatch(errOtherOwner)
	c.expectMismatch(nil)
}

func TestIncompleteStoreIsTakenOnlyWithConsent(t *testing.T) {
	for wrong, start := range map[string]int64{"empty": 4, "older": 0} {
		r := newRig(t).withRemoteSegment()
		dir := map[string]string{"empty": t.TempDir(), "older": r.copyStore()}[wrong]
		r.withCopyInBothTiers().pass(time.Minute)
		r.store.mount(dir)
		claim := r.image.RemoteStore().Claim
		if rejection := r.take(meta.TakeoverIfComplete); !strings.Contains(rejection, "t-0") || r.image.RemoteStore().Claim != claim {
			t.Fatalf("%s: %+v", wrong, r.image.RemoteStore())
		}
		r.expectNoChange(errMismatch)
		if rejection := r.take(meta.TakeoverAcceptingLoss); rejection != "" {
			t.Fatal(rejection)
		}
		r.expect(start, 12)
	}
}

func TestTakeoverChecksAgainAfterStoppingTheOwner(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.store.before(".claim", func() { r.check(os.Remove(r.object(".segment", 0))) })
	if r.take(meta.TakeoverIfComplete) == "" || r.remote().Empty() {
		t.Errorf("%+v", r.remote())
	}
}

func TestClaimFormatIsStable(t *testing.T) {
	r := newRig(t)
	key := r.claimKey(meta.StoreClaim{Sequence: 10, Nonce: 255})
	if claim, ok := parseClaim(key); key != "c/owner/00000000000000000010-00000000000000ff.claim" || !ok || claim != (meta.StoreClaim{Sequence: 10, Nonce: 255}) {
		t.Errorf("%s: %+v", key, claim)
	}
}
