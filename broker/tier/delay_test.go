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

// mountedAt gives the running process a mount and a clock, and lets it check the store.
func (r *rig) mountedAt(mount uint64, now time.Duration) *rig {
	r.options.Mount, r.options.NowMillis = mount, func() int64 { return 1000 + now.Milliseconds() }
	r.options.ExpiryTime = func() (int64, bool) { return r.options.NowMillis(), true }
	return r.at(1)
}

// cloneAt starts the stopped broker, or a block-level clone of it, on another mount.
func (r *rig) cloneAt(mount uint64, now time.Duration) *rig {
	c := r.backUp()
	c.startMillis += now.Milliseconds()
	if !c.image.Clustered() {
		c.register(1)
	}
	return c.mountedAt(mount, now)
}

func (r *rig) storedSegments() int {
	return len(must(filepath.Glob(filepath.Join(r.store.dir, r.prefix(r.remote()), "*.segment"))))
}

func TestOriginalGetsItsRecordsBackFromAnIdenticalClone(t *testing.T) {
	for name, act := range destructive {
		for original, mount := range map[string]uint64{"with markers": 1, "of an older release": 0} {
			t.Run(name+" "+original, func(t *testing.T) {
				withUpload(t, func(r *rig) {
					if mount != 0 {
						r.mountedAt(mount, 0).check(r.Release(t.Context()))
					}
					c := r.cloneAt(2, 0)
					act(c)
					c.upkeep()
					c.mountedAt(2, deletionDelay-time.Second).upkeep()

					r.restart(1)
					if err := r.round().run(t.Context()); err == nil {
						r.t.Error("the original noticed nothing")
					}
					if name == "upload" {
						r.take(meta.TakeoverIfComplete)
						r.expect(0, 4)
					} else if r.take(meta.TakeoverAcceptingLoss); !slices.Equal(r.exported(), []int64{0, 1, 2, 3}) {
						r.t.Errorf("exported %v", r.exported())
					}
				})
			})
		}
	}
}

func TestCloneKeepsTheFirstUploadOfAnOriginalWithoutAClaim(t *testing.T) {
	for name, act := range destructive {
		r := newRig(t)
		r.check(r.apply(meta.ChangeRemoteLog{LeaderEpoch: r.round().leaderEpoch(), Log: meta.RemoteLog{Topic: topicID, Version: 1}}))
		c := r.backUp()
		r.withRemoteSegment().unclaimed().pass(0)
		c.check(c.commitStore(t.Context(), meta.RemoteStore{Version: c.image.RemoteStore().Version}))
		c = c.cloneAt(2, 0)
		act(c)
		c.upkeep()
		if r.take(meta.TakeoverAcceptingLoss); len(r.exported()) < 4 || name == "upload" && len(r.exported()) != 8 {
			t.Errorf("%s: exported %v", name, r.exported())
		}
	}
}

func TestFrequentMovesRaiseNoAlarmAndKeepNothingForEver(t *testing.T) {
	withUpload(t, func(r *rig) {
		for day := range 20 {
			r = r.cloneAt(uint64(day+2), time.Duration(day)*24*time.Hour)
			end := int64(len(r.local))
			r.trim(end)
			r.produce(4)
			r.expect(end, end+4)
			if held, _ := r.Holding(); held || r.Mismatch() != nil || r.storedSegments() != min(day+2, 8) {
				r.t.Fatalf("day %d: held %v, mismatch %v, objects %v", day, held, r.Mismatch(), r.objects())
			}
		}
		if held := must(r.Held(t.Context())); !slices.Equal(held.Reasons, []string{"restart"}) || held.DelayedUntil.Unix() != 1+26*24*3600 {
			r.t.Errorf("%+v", held)
		}
		r.expectReleased()
	})
}

func TestRestartOnTheSameMountDelaysNothing(t *testing.T) {
	withUpload(t, func(r *rig) {
		r.mountedAt(1, 0).check(r.Release(t.Context()))
		r = r.cloneAt(1, 0)
		r.config.RetentionMillis = 1
		if r.expect(4, 4); r.storedSegments() > 0 {
			r.t.Errorf("objects %v", r.objects())
		}
	})
}

func TestDelayOfADeletedTopicEndsOnlyByTheAgreedTime(t *testing.T) {
	r := newRig(t).withRemoteSegment().cloneAt(2, 0)
	destructive["delete"](r)
	r.upkeep()
	r.options.ExpiryTime = func() (int64, bool) { return 2 * deletionDelay.Milliseconds(), false }
	if r.at(1).storedSegments() != 1 {
		t.Fatalf("objects %v", r.objects())
	}
	if r.mountedAt(2, deletionDelay).storedSegments() != 0 || len(must(r.Held(t.Context())).Reasons) > 0 {
		t.Errorf("objects %v", r.objects())
	}
}

func TestDelayFromAWrongClockIsReported(t *testing.T) {
	r := newRig(t).withRemoteSegment().cloneAt(2, 10*deletionDelay)
	if held, _ := r.mountedAt(2, 0).Holding(); !held {
		t.Error("nothing is reported")
	}
}

func TestDelayOfAnUnclaimedStoreWaitsForTheRightOne(t *testing.T) {
	r := newRig(t).withRemoteSegment().unclaimed()
	right := r.store.dir
	r.store.mount(t.TempDir())
	c := r.cloneAt(2, 0)
	c.store.mount(right)
	c.at(1).config.RetentionMillis = 1
	if c.expect(4, 4); c.storedSegments() != 1 {
		t.Errorf("objects %v", c.objects())
	}
}

func TestInterruptedUploadOfAMovedBrokerIsNotSetAside(t *testing.T) {
	r := newRig(t).at(1).withRemoteSegment()
	r.produce(4)
	r.store.beforePut = func(key string) error {
		if strings.HasSuffix(key, ".catalogue") {
			return os.ErrDeadlineExceeded
		}
		return nil
	}
	if r.round().run(t.Context()) == nil {
		t.Fatal("the upload succeeded")
	}
	if held, unaccepted := r.copyAt(2).Holding(); !held || unaccepted > 0 {
		t.Errorf("held %v, with %d segments set aside", held, unaccepted)
	}
}

func TestDelayNameIsStable(t *testing.T) {
	r := newRig(t).withRemoteSegment().cloneAt(2, 0)
	for _, pattern := range []string{"delay-00000000000604801000-????????????????-45", "mount-1-0000000000000002", "place-1-0000000000000001"} {
		if len(must(filepath.Glob(filepath.Join(r.store.dir, r.claimPrefix(), pattern)))) != 1 {
			t.Errorf("no %s in %v", pattern, r.objects())
		}
	}
}
