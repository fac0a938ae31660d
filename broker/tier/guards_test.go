package tier

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// uploaded returns a leader with the offsets 0 to 11 in both tiers.
func uploaded(t *testing.T) *rig {
	r := newRig(t)
	r.produce(12)
	r.expect(0, 12)
	return r
}

func (r *rig) put(key string) objstore.Object {
	r.check(r.store.Put(r.t.Context(), key, strings.NewReader("x")))
	return objstore.Object{Key: key}
}

func (r *rig) segments() catalogue { return must(r.awaitCatalogue(r.t.Context(), r.remote())) }

// replaceCatalogue commits other segments.
func (r *rig) replaceCatalogue(segments catalogue) {
	round := r.round()
	round.remote = r.remote()
	r.check(round.commit(r.t.Context(), meta.RemoteCommit, round.next(), segments))
}

// faultyStore fails reads of keys with one suffix and deletions of keys with another.
type faultyStore struct {
	objstore.Store
	read, delete string
}

func (s faultyStore) ReadAt(ctx context.Context, key string, dst []byte, position int64) error {
	if s.read != "" && strings.HasSuffix(key, s.read) {
		return io.ErrNoProgress
	}
	return s.Store.ReadAt(ctx, key, dst, position)
}

func (s faultyStore) Delete(ctx context.Context, object objstore.Object) error {
	if s.delete != "" && strings.HasSuffix(object.Key, s.delete) {
		return io.ErrNoProgress
	}
	return s.Store.Delete(ctx, object)
}

func TestSweepSparesForeignFilesAndLaterVersions(t *testing.T) {
	r := uploaded(t)
	log := r.remote()
	key := func(ahead uint64) string { return r.segmentKey(log, segment{Version: log.Version + ahead}) }
	kept := []objstore.Object{r.put(r.prefix(log) + "notes.segment"), r.put(r.prefix(log) + "1-notes.txt"), r.put(key(5))}
	inFlight := r.put(key(1))
	r.check(r.round().run(t.Context()))
	objects := r.objects()
	if objects[inFlight] || r.remote().Version != log.Version+1 || slices.ContainsFunc(kept, func(o objstore.Object) bool { return !objects[o] }) {
		t.Errorf("%+v, objects %v", r.remote(), objects)
	}
}

func TestDeletionsCheckTheStoreAgain(t *testing.T) {
	for name, prepare := range map[string]func(*rig){
		"sweep":          func(r *rig) { r.put(r.segmentKey(r.remote(), segment{Version: 1})) },
		"local deletion": func(r *rig) { r.config.Tier.LocalBytes = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			r := uploaded(t)
			r.backUp().take(meta.TakeoverIfComplete)
			prepare(r)
			r.expectNoChange(errOtherOwner)
		})
	}
}

func TestPurgeForgetsOnlyWhatTheOwningControllerHasDeleted(t *testing.T) {
	for name, prepare := range map[string]func(*rig){
		"taken":      func(r *rig) { r.backUp().take(meta.TakeoverIfComplete) },
		"unmounted":  func(r *rig) { r.store.mount(r.t.TempDir()) },
		"failing":    func(r *rig) { r.options.Store = faultyStore{Store: r.store, delete: ".segment"} },
		"other node": func(r *rig) { r.loseControl() },
	} {
		r := uploaded(t)
		prepare(r)
		destructive["delete"](r)
		if r.purge(t.Context(), map[meta.TopicID]time.Time{topicID: time.Unix(1, 0)}); len(r.image.RemoteLogs()) == 0 {
			t.Errorf("%s: the remote log was forgotten", name)
		}
	}
}

func (r *rig) loseControl() {
	r.check(r.apply(meta.JoinCluster{ID: 1, PeerAddress: "h:2", Voters: 1}))
	r.options.Image = func() *meta.Image { return r.image.WithController(2) }
}

func TestRejectedCommitDeletesNothing(t *testing.T) {
	r := uploaded(t)
	r.config.RetentionMillis = 1
	r.options.Commit = func(context.Context, meta.ChangeRemoteLog) error { return meta.ErrStaleRemoteLog }
	r.expectNoChange(meta.ErrStaleRemoteLog)
}

func TestCancelledRoundClearsNothingAndALiveOneEverything(t *testing.T) {
	r := uploaded(t)
	r.config.Tier.Enabled = false
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r.options.Store = uncancellableStore{r.store}
	if err := r.round().run(ctx); r.remote().End != 12 {
		t.Fatalf("%+v, %v", r.remote(), err)
	}
	if r.check(r.round().run(t.Context())); !r.remote().Empty() || len(must(r.store.List(t.Context(), r.prefix(r.remote())))) > 0 {
		t.Errorf("%+v, objects %v", r.remote(), r.objects())
	}
}

// uncancellableStore completes reads, as a store does that responds before it notices the cancellation.
type uncancellableStore struct{ objstore.Store }

func (s uncancellableStore) ReadAt(ctx context.Context, key string, dst []byte, position int64) error {
	return s.Store.ReadAt(context.WithoutCancel(ctx), key, dst, position)
}

func TestMissingCatalogueIsNotReplacedFromTheCache(t *testing.T) {
	r := uploaded(t)
	r.check(os.Remove(r.object(".catalogue", 0)))
	r.trim(4)
	r.start = 4
	r.expectNoChange(errNoCatalogue)
}

func TestDivergenceIsJudgedByEpochAndOnlyForLocalOffsets(t *testing.T) {
	r := uploaded(t)
	r.elect()
	r.produce(4)
	r.expect(0, 16)
	lost := r.remote().EndEpoch
	r.elect()
	for _, batch := range r.local { // an unclean leader with a longer log of an earlier epoch
		binary.BigEndian.PutUint32(batch[12:], uint32(lost-1))
	}
	if r.expect(0, 16); r.remote().EndEpoch == lost {
		t.Errorf("records of a lost epoch were kept: %+v", r.remote())
	}

	before := r.remote()
	r.start = 16
	for _, batch := range r.local { // a new replica, which knows nothing of the remote epochs
		binary.BigEndian.PutUint32(batch[12:], uint32(lost+1))
	}
	if r.check(r.round().run(t.Context())); r.remote() != before {
		t.Errorf("%+v became %+v", before, r.remote())
	}
}

func TestFirstObjectFollowsTheRemoteLogThatPurgesIt(t *testing.T) {
	r := newRig(t)
	r.produce(4)
	r.store.beforePut = func(string) error { return io.ErrShortWrite }
	if err := r.round().run(t.Context()); !errors.Is(err, io.ErrShortWrite) || r.remote().Version == 0 {
		t.Errorf("%v, %+v", err, r.remote())
	}
}

// shortLog has no batches.
type shortLog struct{ *rig }

func (shortLog) Read(_ context.Context, dst []byte, _ int64, _ int) ([]byte, error) { return dst, nil }

func TestFailedUploadIsNotCommitted(t *testing.T) {
	for name, prepare := range map[string]func(*rig, *round){
		"corrupt batch": func(r *rig, _ *round) { r.local[13][len(r.local[13])-2] ^= 1 },
		"short log":     func(r *rig, round *round) { round.Log = shortLog{r} },
		"no state":      func(r *rig, _ *round) { r.options.Store = faultyStore{Store: r.store, read: ".segment"} },
		"rejected": func(r *rig, _ *round) {
			r.store.beforePut = func(key string) error { return map[string]error{".segment": io.ErrShortWrite}[filepath.Ext(key)] }
		},
	} {
		r := uploaded(t)
		r.produce(4)
		round := r.round()
		prepare(r, round)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if err := round.run(ctx); err == nil || ctx.Err() != nil || r.remote().End != 12 {
			t.Errorf("%s: %v, %+v", name, err, r.remote())
		}
		cancel()
	}
}

func TestEmptyBatchAtTheEndOfASegmentIsKept(t *testing.T) {
	r := newRig(t)
	r.produce(4)
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: 3, LeaderEpoch: r.round().leaderEpoch()})
	b.SetLastOffsetDelta(0)
	r.local[3] = must(b.Build())
	r.check(r.round().run(t.Context()))
	chunk := r.readBlock(3)
	chunk.Release()
}

func TestRetentionPlan(t *testing.T) {
	status := engine.LogStatus{Frontiers: engine.Frontiers{Stable: 16}}
	for base := int64(0); base <= 16; base += 4 {
		status.Segments = append(status.Segments, engine.SegmentStatus{BaseOffset: base, NextOffset: min(base+4, 16), Bytes: 100})
	}
	remote := catalogue{{Base: 0, Next: 4, Bytes: 100}, {Base: 4, Next: 8, Bytes: 100, AppendedMillis: 1000, MaxTimestamp: 1000}}
	old := slices.Clone(remote)
	old[1].AppendedMillis, old[1].MaxTimestamp = 0, 0
	recent := slices.Clone(old)
	recent[0].AppendedMillis, recent[0].MaxTimestamp = 1000, 1000
	for name, c := range map[string]struct {
		segments                  catalogue
		delete                    bool
		millis, localMillis       int64
		remoteStart, localStart   int64
		wantStart, wantLocalStart int64
	}{
		"records that await upload stay": {old, true, 1, -1, 0, 0, 8, 8},
		"without the delete policy":      {old, false, 1, -1, 0, 0, 0, 0},
		"up to a recent segment":         {remote, true, 1, -1, 0, 0, 4, 4},
		"past a trimmed recent segment":  {recent, true, 1, -1, 4, 4, 8, 8},
		"past a remote recent segment":   {recent, true, -1, 1, 0, 4, 0, 8},
	} {
		config := meta.TopicConfig{Delete: c.delete, RetentionMillis: c.millis, RetentionBytes: -1, Tier: meta.TierConfig{Enabled: true, LocalMillis: c.localMillis, LocalBytes: -1}}
		status.Frontiers.Start = c.localStart
		if start, local := retain(&config, &status, meta.RemoteLog{Start: c.remoteStart, End: 8}, c.segments, 1000); start != c.wantStart || local != c.wantLocalStart {
			t.Errorf("%s: starts %d and %d, want %d and %d", name, start, local, c.wantStart, c.wantLocalStart)
		}
	}
	if sealed, _ := localOnly(&status, meta.RemoteLog{Start: 13, End: 8}); len(sealed) != 1 || sealed[0].Base != 13 {
		t.Errorf("trimmed records await upload: %+v", sealed)
	}
}

func TestRetentionWithoutUploadsIsCommitted(t *testing.T) {
	r := newRig(t)
	r.produce(4)
	r.config.Tier.CopyDisabled, r.config.RetentionMillis = true, 1
	r.expect(4, 4)
}

func TestTaskEndsWithItsConfigurationOrLog(t *testing.T) {
	r := newRig(t)
	p := *r.round().Partition
	assign := func() *task { return r.assign(t.Context(), []Partition{p})[taskKey{topicID, 0, p.leaderEpoch()}] }
	for _, change := range []func(){func() { p.Config.RetentionMillis++ }, func() { p.Log = shortLog{r} }} {
		old := assign()
		if !r.refresh(old) || r.refresh(old) {
			t.Error("a task must have exactly one worker")
		}
		if change(); assign() == old || old.ctx.Err() == nil {
			t.Error("the task goes on")
		}
		r.assign(t.Context(), nil)
	}
}

func TestMalformedFramesAreRejected(t *testing.T) {
	newer := binary.LittleEndian.AppendUint32([]byte(frameMagic), retentionVersion+1)
	for _, c := range []struct {
		frame []byte
		want  error
	}{
		{[]byte("RL"), engine.ErrCorrupt},
		{sealFrame("k", appendList(newer, catalogue{})), engine.ErrNewerFormat},
		{sealFrame("k", binary.LittleEndian.AppendUint32(newFrame(), 1)), engine.ErrCorrupt},
	} {
		r := openFrame("k", c.frame)
		if readList[segment](r); !errors.Is(r.err, c.want) {
			t.Errorf("%x: %v, want %v", c.frame, r.err, c.want)
		}
	}
}

func TestLookupsStayWithinTheRemoteLog(t *testing.T) {
	r := uploaded(t)
	if state := must(r.State(t.Context(), r.remote(), 6)); state.Offset != 6 || len(state.Snapshot) > 0 {
		t.Errorf("state within a segment: %+v", state)
	}
	r.trim(1)
	r.replaceCatalogue(r.segments().below(6))
	for end, want := range map[int64][]int64{3: {1, 2}, 12: {1, 2, 3, 4, 5}} {
		var visited []int64
		r.check(r.Search(t.Context(), r.remote(), Search{End: end, Wanted: func(int64, int64) bool { return true },
			Visit: func(b record.Batch) error { visited = append(visited, b.BaseOffset()); return nil }}))
		if !slices.Equal(visited, want) {
			t.Errorf("a search below %d visited %v", end, visited)
		}
	}
	if _, err := r.Tier.Read(r.remote(), 6, 1, NoScan); !errors.Is(err, engine.ErrUnreadable) {
		t.Errorf("a read past the end returned %v", err)
	}
}

func TestGapIsReportedAndFilledFromTheLocalLog(t *testing.T) {
	r := uploaded(t)
	r.replaceCatalogue(slices.Delete(slices.Clone(r.segments()), 1, 2))
	if v := must(r.Verify(t.Context(), topicID, 0, 0, time.Now().Add(time.Hour))); len(v.Problems) != 1 {
		t.Errorf("%+v", v)
	}
	if err := r.Confirm(t.Context(), r.remote(), 0, 12); !errors.Is(err, errNotStored) {
		t.Fatal(err)
	}
	r.config.Tier.LocalBytes = 0
	r.expect(0, 12)
}

func TestVerifyRepeatsAfterAConcurrentCommit(t *testing.T) {
	r := uploaded(t)
	images := []*meta.Image{r.image}
	r.replaceCatalogue(r.segments())
	images = append(images, r.image)
	r.options.Image = func() (image *meta.Image) { image, images = images[0], images[1:]; return image }
	if v := must(r.Verify(t.Context(), topicID, 0, 0, time.Now().Add(time.Hour))); len(v.Problems) > 0 || v.Done {
		t.Errorf("%+v", v)
	}
}

func TestLocalDeletionStopsAtTheHighWatermark(t *testing.T) {
	r := uploaded(t)
	round := r.round()
	round.remote, round.status.Frontiers.HighWatermark = r.remote(), 4
	if r.check(round.deleteLocal(t.Context(), 8)); r.start > 4 {
		t.Errorf("local start %d", r.start)
	}
}

func TestOnlyTheControllerTakesOverAndOthersPause(t *testing.T) {
	r := uploaded(t)
	r.loseControl()
	r.image = r.image.WithStoreTakeover()
	r.produce(4)
	r.pass(time.Minute)
	r.expectNoChange(ErrWaiting)
}

func TestUnreachableStoreIsNotTakenForALoss(t *testing.T) {
	r := uploaded(t)
	r.options.Store = faultyStore{Store: r.store, read: ".catalogue"}
	s := r.image.RemoteStore()
	s.Takeover = meta.TakeoverAcceptingLoss
	r.check(r.commitStore(t.Context(), s))
	if r.pass(0); r.remote().End != 12 {
		t.Errorf("%+v", r.remote())
	}
}

func TestOnlyAStoredPendingClaimIsConfirmed(t *testing.T) {
	r := uploaded(t)
	ctx, current := t.Context(), r.image.RemoteStore().Claim
	r.check(r.owner.putClaim(ctx, r.image.RemoteStore(), nil, 0))
	if err := r.owner.confirmClaim(ctx, r.image, []meta.StoreClaim{current}); err == nil {
		t.Fatal("a claim that went to another store was confirmed")
	}
	later := owner{Tier: r.Tier}
	r.check(later.putClaim(ctx, r.image.RemoteStore(), nil, 0))
	overtaken := owner{Tier: r.Tier, claim: r.owner.claim}
	_, found, _ := r.inspect(ctx)
	r.check(r.owner.confirmClaim(ctx, r.image, found))
	if !r.objects()[objstore.Object{Key: r.claimKey(later.claim)}] {
		t.Fatal("another broker's later claim was deleted")
	}
	r.check(later.confirmClaim(ctx, r.image, found))
	if err := overtaken.confirmClaim(ctx, r.image, found); err == nil {
		t.Error("an overtaken claim was confirmed")
	}
}

func TestUnclaimedStoreIsWatchedBeforeAdoption(t *testing.T) {
	r := newRig(t).withRemoteSegment().unclaimed()
	r.restart(1)
	r.expectNoChange(ErrWaiting)
}

func TestDirectoryThatDisappearsIsNotCreatedAgain(t *testing.T) {
	r := newRig(t)
	r.check(os.RemoveAll(r.store.dir))
	if err := r.store.Put(t.Context(), "c/x", bytes.NewReader(nil)); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

func TestRemoteLogChangesAreFenced(t *testing.T) {
	r := uploaded(t)
	r.trim(4)
	epoch, next := r.round().leaderEpoch(), r.remote()
	for name, change := range map[string]meta.ChangeRemoteLog{
		"forgetting a live topic": {Op: meta.RemoteForget, LeaderEpoch: epoch, Log: meta.RemoteLog{Topic: topicID, Version: next.Version + 1}},
		"unknown partition":       {LeaderEpoch: epoch, Log: meta.RemoteLog{Topic: topicID, Partition: 1, Version: 1}},
		"unknown topic":           {LeaderEpoch: epoch, Log: meta.RemoteLog{Topic: meta.TopicID{9}, Version: 1}},
	} {
		if err := r.apply(change); !errors.Is(err, meta.ErrStaleRemoteLog) {
			t.Errorf("%s: %v", name, err)
		}
	}
	next.Version, next.Start = next.Version+1, 0 // a commit that began before the trim
	r.check(r.apply(meta.ChangeRemoteLog{LeaderEpoch: epoch, Log: next}))
	r.check(r.apply(meta.ChangeRemoteLog{Op: meta.RemoteForget, Log: meta.RemoteLog{Topic: meta.TopicID{9}}}))
	topic, _ := r.image.TopicByID(topicID)
	if r.remote().Start != 4 || r.image.RemoteEnd(topic, 0) != 12 || r.image.RemoteEnd(&meta.Topic{ID: topicID}, 0) != 0 {
		t.Errorf("%+v", r.remote())
	}
	if r.trim(12); r.image.RemoteEnd(topic, 0) != 0 {
		t.Error("an empty remote log has an end")
	}
}
