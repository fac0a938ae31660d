package tier

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

var rewrite = flag.Bool("rewrite", false, "write the fixture of the current format")

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// rig is a leader with one record per batch, on real metadata and a directory store. It implements Log.
type rig struct {
	*Tier
	t                         *testing.T
	image                     *meta.Image
	config                    meta.TopicConfig
	local                     []record.Batch
	start, perSegment, stable int64
	owner                     owner
	now                       time.Time
	store                     *swappableStore
	followersErr              error
	defaults                  meta.TopicConfig
}

// countingReplica has one byte of state for each batch.
type countingReplica struct {
	engine.Replica
	state []byte
}

func (c *countingReplica) Restore(state []byte) error       { c.state = state; return nil }
func (c *countingReplica) Replay(record.Batch)              { c.state = append(c.state, 0) }
func (c *countingReplica) AppendSnapshot(dst []byte) []byte { return append(dst, c.state...) }
func (c *countingReplica) SetMirroredBelow(int32)           {}
func (c *countingReplica) Sweep(int64) int                  { return 0 }
func (c *countingReplica) Step(int64, *engine.Event, []engine.Effect) []engine.Effect {
	return nil
}

var topicID = meta.TopicID{1}

func newRig(t *testing.T) *rig {
	r := newUnstartedRig(t)
	r.launch()
	r.pass(time.Minute)
	return r
}

func newUnstartedRig(t *testing.T) *rig {
	r := &rig{t: t, image: meta.NewImage(), perSegment: 4, stable: math.MaxInt64, now: time.Unix(1, 0), store: &swappableStore{dir: t.TempDir()}}
	r.store.mount(r.store.dir)
	r.config = meta.TopicConfig{Delete: true, RetentionMillis: -1, RetentionBytes: -1, Tier: meta.TierConfig{Enabled: true, LocalMillis: -1, LocalBytes: -1}}
	r.check(r.apply(meta.FormatCluster{ClusterID: "c"}))
	r.check(r.apply(meta.RaiseLevel{Level: meta.LevelFloor}))
	r.register(1)
	r.createTopic("t", topicID)
	return r
}

func (r *rig) createTopic(name string, id meta.TopicID) {
	r.check(r.apply(meta.CreateTopics{Topics: []meta.NewTopic{{
		Name: name, ID: id, LogIDs: []meta.LogID{meta.LogID(id)}, ReplicationFactor: 1, Configs: map[string]string{"remote.storage.enable": "true"},
	}}}))
}

// launch replaces the Tier, as a new process does.
func (r *rig) launch() {
	unlimited := func() int64 { return math.MaxInt64 }
	r.Tier = New(r.t.Context(), Options{
		Store: r.store, ClusterID: "c", NodeID: 1, CacheBytes: 1 << 20,
		Image:              func() *meta.Image { return r.image.WithController(1) },
		Commit:             func(_ context.Context, c meta.ChangeRemoteLog) error { return r.apply(c) },
		CommitStore:        func(_ context.Context, c meta.ChangeRemoteStore) error { return r.apply(c) },
		Await:              func(_ context.Context, _ time.Duration, done func(*meta.Image) bool) bool { return done(r.image) },
		ConfirmOnFollowers: func(context.Context, meta.RemoteLog, int64, int64) error { return r.followersErr },
		NewReplica:         func() engine.Replica { return new(countingReplica) },
		StartRetention:     RetentionAt(r.image, r.configOf),
		DefaultConfig:      func() meta.TopicConfig { return r.defaults },
		ExpiryTime:         func() (int64, bool) { return 1000, true },
		UploadRate:         unlimited, DownloadRate: unlimited, NowMillis: func() int64 { return 1000 }, Logger: slog.New(slog.DiscardHandler),
	})
	r.owner = owner{Tier: r.Tier, period: time.Second}
}

// pass checks the store before and after the duration.
func (r *rig) pass(d time.Duration) {
	r.owner.step(r.t.Context(), r.now)
	r.now = r.now.Add(d)
	r.owner.step(r.t.Context(), r.now)
}

func (r *rig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// apply passes the command and the image through their stored forms.
func (r *rig) apply(command meta.Command) error {
	image, _, _, err := meta.Apply(r.image, r.image.Index+1, must(meta.DecodeCommand(meta.AppendCommand(nil, command))))
	r.image = must(meta.DecodeImage(meta.AppendImage(nil, image)))
	return err
}

func (r *rig) register(port int32) { r.check(r.apply(meta.StartBroker{ID: 1, Host: "h", Port: port})) }

func (r *rig) elect() {
	r.register(1)
	r.pass(time.Minute)
}

func (r *rig) remote() meta.RemoteLog { return r.image.RemoteLog(topicID, 0) }

func (r *rig) round() *round {
	topic, _ := r.image.TopicByID(topicID)
	return &round{Tier: r.Tier, Partition: &Partition{Topic: topic, Config: r.config, Log: r}, dirty: true}
}

func (r *rig) produce(count int) {
	for range count {
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: int64(len(r.local)), LeaderEpoch: r.round().leaderEpoch()})
		b.Append(1, nil, []byte("value"))
		r.local = append(r.local, must(b.Build()))
	}
}

func (r *rig) Status(context.Context) (s engine.LogStatus, _ error) {
	end := int64(len(r.local))
	s.Frontiers = engine.Frontiers{Start: r.start, Stable: min(r.stable, end), HighWatermark: end}
	for base := int64(0); base <= end; base += r.perSegment {
		s.Segments = append(s.Segments, engine.SegmentStatus{BaseOffset: base, NextOffset: min(base+r.perSegment, end), Bytes: 100})
	}
	return s, nil
}

func (r *rig) Read(_ context.Context, dst []byte, offset int64, _ int) ([]byte, error) {
	return append(dst, slices.Concat(r.local[offset:]...)...), nil
}

func (r *rig) Aborted(int64, int64) []engine.AbortedTxn {
	return []engine.AbortedTxn{{ProducerID: 7, First: 2, Last: 5}}
}

func (r *rig) EpochEnd(_ context.Context, epoch int32) (found int32, end int64, _ error) {
	for _, batch := range r.local {
		if batch.LeaderEpoch() <= epoch {
			found, end = batch.LeaderEpoch(), batch.LastOffset()+1
		}
	}
	return found, end, nil
}

func (r *rig) AdvanceStart(_ context.Context, offset int64) error { r.start = offset; return nil }

// expect runs a round. The remote log must then equal [start, end) of the local one, without orphans.
func (r *rig) expect(start, end int64) {
	r.t.Helper()
	ctx := r.t.Context()
	r.check(r.round().run(ctx))
	if log := r.remote(); log.Start != start || max(log.Start, log.End) != end {
		r.t.Fatalf("%+v, want [%d, %d)", log, start, end)
	}
	for offset := start; offset < end; offset++ {
		chunk := must(await(ctx, r.Tier, func() (Chunk, error) { return r.Tier.Read(r.remote(), offset, blockBytes, 0) }))
		last := offset + int64(len(chunk.Batches)/len(r.local[0])) - 1
		if last < offset || !bytes.HasPrefix(slices.Concat(r.local[offset:]...), chunk.Batches) || (len(chunk.Aborted) == 1) != (last >= 2 && offset <= 5) {
			r.t.Fatalf("offset %d: %+v", offset, chunk)
		}
		chunk.Release()
	}
	if v := must(r.Verify(ctx, topicID, 0, 0, time.Now().Add(time.Hour))); len(v.Problems) > 0 || v.Orphans > 0 {
		r.t.Fatalf("%+v", v)
	}
}

func TestUploadStopsAtTheStableOffsetAndResumesOnOtherBoundaries(t *testing.T) {
	r := newRig(t)
	r.produce(15)
	r.stable = 11
	r.expect(0, 8)
	r.elect()
	r.stable, r.perSegment = 15, 7
	r.expect(0, 14)
	if state := must(r.State(t.Context(), r.remote(), 14)); len(state.Snapshot) != 14 || len(state.Epochs) != 1 {
		t.Errorf("%+v", state)
	}
}

func TestDeposedLeaderCommitsAndDeletesNothing(t *testing.T) {
	r := newRig(t)
	r.config.Tier.LocalBytes = 0
	r.produce(4)
	r.expect(0, 4)
	r.produce(4)
	deposed := r.round()
	r.elect()
	if err := deposed.run(t.Context()); !errors.Is(err, meta.ErrStaleRemoteLog) || r.start != 4 {
		t.Fatalf("local start %d, error %v", r.start, err)
	}
	r.config.Tier.CopyDisabled = true
	r.expect(0, 4)
	if objects := must(r.options.Store.List(t.Context(), r.topicPrefix(topicID))); len(objects) != 2 {
		t.Errorf("objects after cleanup: %v", objects)
	}
	if err := r.apply(meta.ChangeRemoteLog{LeaderEpoch: r.round().leaderEpoch(), Log: r.remote()}); !errors.Is(err, meta.ErrStaleRemoteLog) {
		t.Errorf("a repeated commit returned %v", err)
	}
	r.config.RetentionMillis = 1
	r.expect(8, 8)
}

func TestReusedOffsetsAreUploadedAgain(t *testing.T) {
	for trim, start := range map[int64]int64{0: 0, 9: 2, 13: 2} {
		r := newRig(t)
		r.produce(13)
		r.expect(0, 12)
		r.check(r.apply(meta.ChangeRemoteLog{Op: meta.RemoteTrim, LeaderEpoch: r.round().leaderEpoch(), Log: meta.RemoteLog{Topic: topicID, Start: trim}}))
		r.expect(trim, max(trim, 12))
		r.elect()
		r.start, r.local = 2, r.local[:3]
		r.produce(14)
		r.expect(start, 16)
	}
}

func TestDeletedTopicIsForgottenAfterItsObjects(t *testing.T) {
	r := newRig(t)
	r.produce(4)
	r.expect(0, 4)
	r.check(r.apply(meta.DeleteTopics{IDs: []meta.TopicID{topicID}}))
	for remembered, since := 1, time.Now(); remembered >= 0; remembered, since = remembered-1, since.Add(-time.Hour) {
		r.purge(t.Context(), map[meta.TopicID]time.Time{topicID: since})
		if objects := must(r.options.Store.List(t.Context(), r.topicPrefix(topicID))); len(objects) > 0 || len(r.image.RemoteLogs()) != remembered {
			t.Errorf("objects %v, remote logs %v", objects, r.image.RemoteLogs())
		}
	}
}

// The fixture is a segment object followed by its catalogue.
func TestFormatIsStableAndEveryByteIsChecked(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	r.produce(2)
	s, log := segment{Version: 1, Next: 2}, meta.RemoteLog{Topic: topicID, Version: 1, End: 2, Segments: 1}
	var object bytes.Buffer
	r.check(r.round().writeSegment(ctx, r, &object, r.segmentKey(log, s), &s, new(engine.Reset)))
	data := append(object.Bytes(), sealFrame(r.catalogueKey(log), appendList(newFrame(), catalogue{s}))...)
	path := fmt.Sprintf("testdata/format-%d.bin", formatVersion)
	if *rewrite {
		r.check(os.WriteFile(path, data, 0o644))
	}
	if !bytes.Equal(data, must(os.ReadFile(path))) {
		t.Fatal("the stored format has changed")
	}
	r.options.Store = memoryStore{r.options.Store, map[string][]byte{r.segmentKey(log, s): data[:object.Len()], r.catalogueKey(log): data[object.Len():]}}
	for i := range 2 * len(data) { // flips a bit, then restores it
		data[i/2] ^= 1
		var v Verification
		if r.check(r.verify(ctx, log, &v, time.Now().Add(time.Hour))); len(v.Problems) != 1-i%2 {
			t.Fatalf("byte %d: %+v", i/2, v)
		}
	}
}

type memoryStore struct {
	objstore.Store
	objects map[string][]byte
}

func (m memoryStore) ReadAt(_ context.Context, key string, dst []byte, position int64) error {
	copy(dst, m.objects[key][position:])
	return nil
}

func TestLargeCatalogueStaysSmall(t *testing.T) {
	r := newRig(t)
	log := meta.RemoteLog{End: 1, Segments: 100_000}
	key := r.catalogueKey(log)
	r.options.Store = memoryStore{objects: map[string][]byte{key: sealFrame(key, appendList(newFrame(), make(catalogue, log.Segments)))}}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	segments := must(r.awaitCatalogue(t.Context(), log))
	runtime.ReadMemStats(&after)
	allocated := after.TotalAlloc - before.TotalAlloc
	if t.Logf("loading %d segments allocated %d bytes", len(segments), allocated); len(segments) != 100_000 || allocated > 50e6 {
		t.Fail()
	}
}

func TestCacheEvictsToItsLimit(t *testing.T) {
	r := newRig(t)
	var c cache[[]byte]
	c.init(t.Context(), 1<<20, r.loadEnded)
	for i := range int64(100) {
		must(await(t.Context(), r.Tier, func() ([]byte, error) {
			return c.get(cacheKey{position: i}, 100_000, func(context.Context) ([]byte, error) { return nil, nil })
		}))
	}
	if len(c.entries) != 10 {
		t.Errorf("%d entries of 100 KB in 1 MiB", len(c.entries))
	}
}

func TestThrottleKeepsItsRate(t *testing.T) {
	limit := throttle{rate: func() int64 { return 1e6 }}
	for now := time.Unix(0, 0); now.Unix() < 100; {
		now = now.Add(limit.take(now, 300_000))
	}
	if total := limit.total.Load(); total < 99e6 || total > 101e6 {
		t.Errorf("%d bytes in 100 s at 1 MB/s", total)
	}
}

func TestTrimOfLostOffsetsSparesTheirNewRecords(t *testing.T) {
	r := newRig(t)
	r.produce(7)
	r.expect(0, 4)
	r.check(r.apply(meta.ChangeRemoteLog{Op: meta.RemoteTrim, LeaderEpoch: r.round().leaderEpoch(), Log: meta.RemoteLog{Topic: topicID, Start: 7}}))
	r.elect()
	r.local = r.local[:5]
	r.produce(4)
	if r.check(r.round().run(t.Context())); r.start > 5 || r.remote().Start > 5 {
		t.Errorf("new records from offset 5 on were deleted: local start %d, %+v", r.start, r.remote())
	}
}

func TestCancelledRoundDoesNotClearItsSuccessorsUploads(t *testing.T) {
	r := newRig(t)
	disabled := r.round()
	disabled.Config.Tier.Enabled = false
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r.produce(4)
	r.expect(0, 4)
	if err := disabled.run(ctx); r.remote().End != 4 {
		t.Errorf("%+v, %v", r.remote(), err)
	}
}
