package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// copyOf returns a patch that supplies one batch at a time from a source that is compacted below cleaned.
func copyOf(batches []record.Batch, cleaned int64) Patch {
	return Patch{Available: []OffsetRange{{0, math.MaxInt64}}, Fetch: func(_ context.Context, _ Defect, offset int64) (PatchBatches, error) {
		at := slices.IndexFunc(batches, func(b record.Batch) bool { return b.BaseOffset() == offset })
		if at < 0 {
			return PatchBatches{}, fmt.Errorf("no batch at %d", offset)
		}
		return PatchBatches{batches[at], cleaned}, nil
	}}
}

func emptyBatch(like record.Batch) record.Batch {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: like.BaseOffset(), LeaderEpoch: like.LeaderEpoch()})
	b.SetLastOffsetDelta(like.LastOffsetDelta())
	empty, _ := b.Build()
	return empty
}

// damageScene is a closed log of three segments with 40 batches each, and a few in the active one.
type damageScene struct {
	*rig
	disk     *crash.Disk
	all      []record.Batch
	segments []SegmentStatus
}

func newDamageScene(t *testing.T) *damageScene {
	size := int64(len(batchOf(0, 2, 400, 0)))
	r, d := crashRig(t, LogConfig{SegmentBytes: 40 * size, IndexIntervalBytes: 4096, RetentionMillis: -1, FileDeleteMillis: 1}, nil)
	s := &damageScene{rig: r}
	for range 13 {
		r.millis++
		s.all = append(s.all, r.fill(10, 400)...)
	}
	s.segments = r.status().Segments
	r.close()
	s.disk = d.Crash(1)
	return s
}

func (s *damageScene) file(n int, suffix string) string {
	return s.path(segment.FileName(s.segments[n].BaseOffset, suffix))
}

// flip changes one byte of a batch.
func (s *damageScene) flip(batch, at int) {
	if err := s.disk.Corrupt(s.file(batch/40, segment.LogSuffix), int64(batch%40*len(s.all[0])+at), 1); err != nil {
		s.Fatal(err)
	}
}

func (s *damageScene) shorten(name string, size int) {
	content, err := s.disk.ReadFile(name)
	if err = errors.Join(err, s.disk.WriteFile(name, content[:size])); err != nil {
		s.Fatal(err)
	}
}

// detect opens the log and reads every batch.
func (s *damageScene) detect() {
	s.Helper()
	s.on(s.disk)
	s.start()
	s.open()
	s.readEach()
}

// readEach returns the batches that are served, and checks that the others are reported as corrupt.
func (s *damageScene) readEach() (served []record.Batch) {
	s.Helper()
	if s.log.failed != nil {
		s.Fatal(s.log.failed)
	}
	for _, b := range s.all {
		if b.BaseOffset() < s.log.start {
			continue
		}
		got, err := s.read(b.BaseOffset(), 1)
		if err != nil && !errors.Is(err, ErrCorrupt) {
			s.Fatal(err)
		}
		served = append(served, got...)
	}
	return served
}

func (s *damageScene) narrow() (ranges []OffsetRange) {
	s.Helper()
	defects, err := s.step.Narrow(s.Context(), s.id, false)
	if err != nil || !s.log.Narrowed() {
		s.Fatalf("narrow: %v", err)
	}
	for _, d := range defects {
		ranges = append(ranges, OffsetRange{d.From / 2, d.To / 2}) // in batches
	}
	return ranges
}

func (s *damageScene) patch(source []record.Batch) {
	s.Helper()
	if _, err := s.step.Patch(s.Context(), s.id, copyOf(source, 0)); err != nil || len(s.log.Quarantined()) > 0 {
		s.Fatalf("patch: %v, quarantined %v", err, s.log.Quarantined())
	}
}

var damageKinds = map[string]struct {
	harm    func(*damageScene)
	batches []OffsetRange
	inPlace bool
}{
	"a record":     {func(s *damageScene) { s.flip(45, 100) }, []OffsetRange{{45, 46}}, true},
	"an offset":    {func(s *damageScene) { s.flip(40, 7) }, []OffsetRange{{40, 41}}, true},
	"a length":     {func(s *damageScene) { s.flip(79, 10) }, []OffsetRange{{79, 80}}, true},
	"an epoch":     {func(s *damageScene) { s.flip(3, 15); s.flip(3, 100) }, []OffsetRange{{3, 4}}, true},
	"near batches": {func(s *damageScene) { s.flip(42, 100); s.flip(44, 100); s.flip(45, 100) }, []OffsetRange{{42, 43}, {44, 46}}, true},
	"no index": {func(s *damageScene) { s.flip(45, 100); s.flip(70, 100); s.shorten(s.file(1, segment.IndexSuffix), 0) },
		[]OffsetRange{{45, 46}, {70, 71}}, true},
	"the active segment": {func(s *damageScene) { s.flip(125, 100) }, []OffsetRange{{125, 126}}, true},
	"the last batch":     {func(s *damageScene) { s.flip(129, 100) }, []OffsetRange{{129, 130}}, true},
	"truncated":          {func(s *damageScene) { s.shorten(s.file(1, segment.LogSuffix), 8192) }, []OffsetRange{{57, 80}}, true},
	"emptied": {func(s *damageScene) {
		s.shorten(s.file(0, segment.LogSuffix), 0)
		s.shorten(s.file(2, segment.LogSuffix), 0)
	},
		[]OffsetRange{{0, 40}, {80, 120}}, false},
}

func TestPatchCostsWhatIsDamaged(t *testing.T) {
	for name, kind := range damageKinds {
		t.Run(name, func(t *testing.T) {
			s := newDamageScene(t)
			kind.harm(s)
			s.detect()
			if got := s.narrow(); !slices.Equal(got, kind.batches) {
				t.Fatalf("batches %v are quarantined, want %v", got, kind.batches)
			}
			var lacking int64
			for _, r := range kind.batches {
				lacking += r.To - r.From
			}
			if served := len(s.readEach()); int64(served) != 130-lacking {
				t.Errorf("%d batches are served, and %d are corrupt", served, lacking)
			}
			s.patch(s.all)
			bytes, m := lacking*int64(len(s.all[0])), s.metrics()
			if m.PatchFetchedBytes != bytes || m.PatchWrittenBytes > bytes+int64(len(kind.batches))*2*disk.BlockBytes {
				t.Errorf("fetched %d and wrote %d bytes for %d", m.PatchFetchedBytes, m.PatchWrittenBytes, bytes)
			}
			if rewritten := slices.ContainsFunc(s.status().Segments, func(f SegmentStatus) bool { return f.Pass > 0 }); rewritten == kind.inPlace {
				t.Errorf("a segment was rewritten: %t", rewritten)
			}
			s.all = append(s.all, s.fill(1, 400)...)
			for range 2 {
				s.expect(s.all, s.readEach())
				if s.alone.batches != 131 || s.log.incomplete() {
					t.Errorf("the replica has seen %d batches", s.alone.batches)
				}
				for _, b := range s.all {
					if hint, ok, err := s.step.TimeHint(t.Context(), s.id, b.MaxTimestamp()); err != nil || !ok || hint > b.BaseOffset() {
						t.Fatalf("the time of offset %d leads to %d: %t, %v", b.BaseOffset(), hint, ok, err)
					}
				}
				s.disk = s.again(s.disk, 2)
			}
		})
	}
}

// Power is cut at each disk operation of a repair. No intact batch may suffer, and the repair must be possible again.
func TestRepairSurvivesAPowerCut(t *testing.T) {
	for _, name := range []string{"near batches", "the active segment", "truncated", "emptied"} {
		for _, gaps := range []bool{false, true} {
			s, stride := newDamageScene(t), testenv.Volume(29, 1)
			damageKinds[name].harm(s)
			s.shorten(s.file(0, segment.LogSuffix), 0) // no leftover may keep a log with a missing segment from opening
			source := slices.Clone(s.all)
			for _, r := range append(damageKinds[name].batches, OffsetRange{0, 40}) {
				for i := r.From; gaps && i < r.To; i++ {
					source[i] = emptyBatch(s.all[i])
				}
			}
			damaged := s.disk
			for step, done := 1, false; !done; step += stride {
				s.disk = damaged.Crash(1)
				s.detect()
				s.disk.CrashAt(s.disk.Steps() + step)
				if _, err := s.step.Narrow(t.Context(), s.id, false); err == nil {
					_, _ = s.step.Patch(t.Context(), s.id, copyOf(source, 0))
				}
				done = !s.disk.Crashed()
				s.disk = s.again(s.disk, uint64(step))
				s.readEach()
				s.narrow()
				s.patch(source)
				s.expect(source, s.readEach())
				s.step.Abandon()
			}
		}
	}
}

func TestPatchRejectsOtherBatches(t *testing.T) {
	s := newDamageScene(t)
	s.flip(45, 100)
	s.detect()
	s.narrow()
	for name, change := range map[string]func(record.Batch){
		"epoch":    func(b record.Batch) { b.SetLeaderEpoch(7) },
		"offset":   func(b record.Batch) { b.SetBaseOffset(b.BaseOffset() + 1) },
		"end":      func(b record.Batch) { b.Extend(2) },
		"checksum": func(b record.Batch) { b[99]++ },
	} {
		batch := slices.Clone(s.all[45])
		change(batch)
		patch := copyOf(nil, 0)
		patch.Fetch = func(context.Context, Defect, int64) (PatchBatches, error) { return PatchBatches{Batches: batch}, nil }
		if _, err := s.step.Patch(t.Context(), s.id, patch); err == nil || len(s.log.Quarantined()) != 1 || s.metrics().PatchWrittenBytes > 0 {
			t.Errorf("another %s: %v", name, err)
		}
	}
}

func TestPatchThatTheDiskLosesIsWrittenElsewhere(t *testing.T) {
	s := newDamageScene(t)
	s.flip(45, 100)
	s.detect()
	s.narrow()
	s.disk.AddFault(crash.Fault{Kind: disk.Write, Path: s.file(1, segment.LogSuffix), Effect: crash.LoseWrite})
	s.patch(s.all)
	s.expect(s.all, s.readEach())
}

func TestFailedRewriteLeavesNoFile(t *testing.T) {
	s := newDamageScene(t)
	s.shorten(s.file(1, segment.LogSuffix), 0)
	s.detect()
	before := files(s.disk, segment.LogSuffix)
	s.disk.AddFault(crash.Fault{Kind: disk.Write, Path: "*/*.1.log", Err: syscall.ENOSPC})
	if _, err := s.step.Patch(t.Context(), s.id, copyOf(s.all, 0)); !errors.Is(err, syscall.ENOSPC) || s.log.failed != nil {
		t.Fatalf("%v; the log: %v", err, s.log.failed)
	}
	if after := append(files(s.disk, segment.LogSuffix), files(s.disk, ".log.new")...); !slices.Equal(after, before) {
		t.Errorf("%v, before %v", after, before)
	}
	s.patch(s.all)
}

func TestFileThatIsPutBackNeedsNoRestart(t *testing.T) {
	s := newDamageScene(t)
	content, _ := s.disk.ReadFile(s.file(1, segment.LogSuffix))
	s.shorten(s.file(1, segment.LogSuffix), 0)
	s.detect()
	for _, size := range []int{0, 8192, len(content)} { // it is being copied
		if err := s.disk.WriteFile(s.file(1, segment.LogSuffix), content[:size]); err != nil {
			t.Fatal(err)
		}
		if left := s.narrow(); (len(left) == 0) != (size == len(content)) {
			t.Errorf("with %d bytes %v are quarantined", size, left)
		}
	}
	s.expect(s.all, s.readEach())
}

func TestRewritePassesCorruptionBelowTheStartOffset(t *testing.T) {
	s := newDamageScene(t)
	s.flip(2, 100)
	s.flip(30, 100)
	s.detect()
	if err := s.step.AdvanceStart(t.Context(), s.id, s.all[20].BaseOffset()); err != nil {
		t.Fatal(err)
	}
	s.narrow()
	s.all[30] = emptyBatch(s.all[30])
	s.patch(s.all)
	s.expect(s.all[20:], s.readEach())
}

func TestTruncationEndsAPatch(t *testing.T) {
	s := newDamageScene(t)
	s.flip(45, 100)
	s.detect()
	s.narrow()
	patch, truncated := copyOf(s.all, 0), errors.New("not done")
	fetch := patch.Fetch
	patch.Fetch = func(ctx context.Context, d Defect, offset int64) (PatchBatches, error) {
		s.step.StartRewind(s.log, s.all[42].BaseOffset(), func(err error) { truncated = err })
		return fetch(ctx, d, offset)
	}
	s.all[45] = emptyBatch(s.all[45])
	if _, err := s.step.Patch(t.Context(), s.id, patch); !errors.Is(err, ErrRepairInterrupted) {
		t.Errorf("the patch: %v", err)
	}
	if s.settle(); truncated != nil {
		t.Fatal(truncated)
	}
	s.all = append(s.all[:42], s.fill(5, 400)...)
	s.again(s.disk, 1)
	s.expect(s.all, s.readEach())
}

// The replica has not seen the repaired batches, so it cannot say whether their transactions were aborted.
func TestRepairedBatchesAreNotStableBeforeTheirReplay(t *testing.T) {
	s := newDamageScene(t)
	s.flip(45, 100)
	for _, name := range files(s.disk, segment.SnapshotSuffix) {
		s.shorten(name, 0)
	}
	s.detect()
	s.narrow()
	stable := int64(-1)
	s.alone.truncated = func(int64) { stable = s.log.Frontiers().Stable }
	s.patch(s.all)
	if f := s.log.Frontiers(); stable != s.all[45].BaseOffset() || f.Stable != f.HighWatermark || s.alone.batches != 130 {
		t.Errorf("stable up to %d during the replay of %d batches, then %+v", stable, s.alone.batches, f)
	}
}

// The source still has a value that this log has removed, and whose tombstone is in this log's clean part.
func TestPatchFromALessCompactedCopyRevivesNoKey(t *testing.T) {
	config := compacted()
	config.TombstoneMillis = 600_000
	r, d := crashRig(t, config, nil)
	r.produce(keyed(t, "deleted=old", "kept=value"))
	source := r.readAll(0)
	r.fillKeys(30, 30)
	r.produce(keyed(t, "deleted"))
	r.fillKeys(30, 30)
	r.pass(2 * defaultCleanInterval)
	want, _ := r.table()
	first := r.log.segments[0]
	source = append(source, r.readAll(2)...)
	source[1] = emptyBatch(source[1])
	source[1].SetBaseOffset(2)
	source[1].Extend(int32(r.readAll(0)[0].LastOffset() - 2))
	r.close()
	d = d.Crash(1)
	if err := d.Corrupt(r.path(first.name), 65, 1); err != nil {
		t.Fatal(err)
	}
	r.on(d)
	r.start()
	r.open()
	_, _ = r.read(0, 1)
	_, narrowErr := r.step.Narrow(t.Context(), r.id, false)
	if _, err := r.step.Patch(t.Context(), r.id, copyOf(source[:2], 0)); err != nil || narrowErr != nil {
		t.Fatal(err, narrowErr)
	}
	r.again(d, 1)
	for range 50 {
		r.now, r.millis = r.now+defaultCleanInterval, r.millis+defaultCleanInterval.Milliseconds()
		r.pass(1)
	}
	if slices.ContainsFunc(r.readAll(0), func(b record.Batch) bool { return strings.Contains(string(b), "deleted") }) {
		t.Error("the deleted key or its tombstone is still there")
	}
	if got, _ := r.table(); !maps.Equal(got, want) {
		t.Errorf("%d keys, want %d", len(got), len(want))
	}
}

// The source may have removed a marker that a replay from an earlier snapshot would wait for.
func TestPatchFromACompactedCopyRemovesEarlierSnapshots(t *testing.T) {
	s := newDamageScene(t)
	s.flip(129, 100)
	s.detect()
	s.narrow()
	earlier := func() bool { return len(s.log.side.snapshots) > 0 && s.log.side.snapshots[0] <= 258 }
	if !earlier() {
		t.Fatalf("snapshots %v", s.log.side.snapshots)
	}
	if _, err := s.step.Patch(t.Context(), s.id, copyOf(s.all, 260)); err != nil {
		t.Fatal(err)
	}
	if s.again(s.disk, 1); earlier() {
		t.Errorf("snapshots %v", s.log.side.snapshots)
	}
}

// forkingReplica counts the batches that its fork is shown while appends wait.
type forkingReplica struct {
	*aloneReplica
	log  *Log
	held *int
}

func (r forkingReplica) Fork() Replica      { return forkingReplica{new(aloneReplica), r.log, r.held} }
func (r forkingReplica) Adopt(fork Replica) { r.batches = fork.(forkingReplica).batches }

func (r forkingReplica) Replay(batch record.Batch) {
	if r.aloneReplica.Replay(batch); r.log.truncating() {
		*r.held++
	} else if batch.BaseOffset() == 100 {
		p := new(produced)
		p.Owner, p.Appends = p, []Append{{Log: r.log, Batch: batchOf(1, 2, 400, 1)}}
		r.log.engine.Append(&p.AppendGroup)
	}
}

func TestAppendsDoNotWaitForTheReplayAfterAPatch(t *testing.T) {
	s := newDamageScene(t)
	s.flip(45, 100)
	s.flip(90, 100)
	for _, name := range files(s.disk, segment.SnapshotSuffix) {
		s.shorten(name, 0)
	}
	s.detect()
	s.narrow()
	held := 0
	s.log.replica = forkingReplica{s.alone, s.log, &held}
	for i, end := range []int64{100, 200} {
		patch := copyOf(s.all, 0)
		patch.Available[0].To = end
		if _, err := s.step.Patch(t.Context(), s.id, patch); err != nil {
			t.Fatal(err)
		}
		if want := uint64(130 + 2*i); s.alone.batches != want || held > i+1 || s.log.incomplete() != (i == 0) {
			t.Errorf("the replica has seen %d batches, want %d; appends waited for %d; incomplete: %t", s.alone.batches, want, held, s.log.incomplete())
		}
	}
}
