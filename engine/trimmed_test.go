package engine

import (
	"errors"
	"strings"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

const queueJournalBytes = 1 << 20

// queueRig runs a log as package store does, on a disk with so many bytes besides the journal.
func queueRig(t *testing.T, diskBytes int64) (*rig, *crash.Disk) {
	r, d := newRig(t), crash.New(crash.Options{Seed: 1, BytesMax: diskBytes + queueJournalBytes})
	r.config = LogConfig{SegmentBytes: 64 << 20, RetentionMillis: -1, Delete: true, FileDeleteMillis: 1, FreeTrimmed: true}
	r.tune = func(o *Options) {
		o.JournalBytes, o.FreeBytesMin, o.RetentionInterval, o.AmortizeCheckpoints = queueJournalBytes, 512<<10, 2*time.Second, true
	}
	r.on(d)
	r.start()
	r.step.EnableEpochCheckpoints()
	r.open()
	return r, d
}

func (r *rig) trimTo(offset int64) {
	r.Helper()
	if err := r.step.AdvanceStart(r.Context(), r.id, offset); err != nil {
		r.Fatal(err)
	}
}

// drainedRig has trimmed all but the last batches of 1.2 MB, and returns those.
func drainedRig(t *testing.T, kept int) (*rig, *crash.Disk, []record.Batch) {
	r, d := queueRig(t, 1<<30)
	all := r.fill(12, 50<<10)
	r.trimTo(r.log.next.offset - 2*int64(kept))
	return r, d, all[len(all)-kept:]
}

func TestDrainedLogReturnsItsSpace(t *testing.T) {
	for kept := range 3 {
		r, d, want := drainedRig(t, kept)
		r.pass(2 * plan.QuietAfter)
		if used := d.BytesUsed() - queueJournalBytes; used > int64(kept)*110<<10+256<<10 {
			t.Errorf("%d batches take %d bytes: %v", kept, used, d.List())
		}
		r.expect(want, r.readAll(r.log.start))
		want = append(want, r.fill(1, 100)...)
		r.again(d, 1)
		r.expect(want, r.readAll(r.log.start))
	}
}

func TestTrimmedLogReturnsItsReservedSpace(t *testing.T) {
	r, d := queueRig(t, 1<<30)
	r.fill(12, 50<<10)
	r.trimTo(1)
	r.pass(2 * plan.QuietAfter)
	if unused := r.log.active.unusedBytes(); unused > 2*plan.ReservedMin {
		t.Errorf("%d bytes stay reserved: %v", unused, d.List())
	}
}

func TestPowerCutWhileTrimmedSpaceIsFreed(t *testing.T) {
	for step, finished := 1, false; !finished; step += testenv.Volume(5, 1) {
		r, d, want := drainedRig(t, 1)
		r.pass(plan.QuietAfter - time.Second)
		d.CrashAt(d.Steps() + step)
		for end := r.now + plan.QuietAfter; r.now < end && r.step.Turn() == nil && !d.Crashed(); {
			if r.step.Idle() {
				r.now += 100 * time.Millisecond
			}
		}
		finished = !d.Crashed()
		if finished && r.log.segments[0].Pass == 0 {
			t.Fatal("the segment was not rewritten")
		}
		after := r.again(d, uint64(step))
		r.expect(want, r.readAll(want[0].BaseOffset()))
		r.pass(plan.QuietAfter)
		if used := after.BytesUsed() - queueJournalBytes; used > 512<<10 || len(r.log.corruptRanges) > 0 {
			t.Fatalf("step %d leaves %d bytes and %d damages: %v", step, used, len(r.log.corruptRanges), after.List())
		}
		r.close()
	}
}

func TestCorruptKeptBatchIsNotRewritten(t *testing.T) {
	r, d, want := drainedRig(t, 2)
	r.pass(plan.QuietAfter - time.Second)
	if err := r.step.onLog(t.Context(), r.id, func(j *job, l *Log) error { return l.waitFlushed(j, l.next.offset) }); err != nil {
		t.Fatal(err)
	}
	f := r.log.active
	if err := d.Corrupt(f.path(), f.Bytes-100, 1); err != nil {
		t.Fatal(err)
	}
	r.pass(plan.QuietAfter)
	if l := r.log; l.segments[0] != f || l.failed != nil || len(l.corruptRanges) != 1 || l.corruptRanges[0].from.offset != want[1].BaseOffset() {
		t.Errorf("the log has the damages %v, the files %v and the error %v", l.corruptRanges, d.List(), l.failed)
	}
}

func TestQueueOnASmallDiskIsNeverFullAndSeldomRolls(t *testing.T) {
	const appends = 200
	for _, kept := range []int64{0, 2} {
		r, _ := queueRig(t, 3<<20)
		for range appends {
			r.fill(1, 20<<10) // fails if it is rejected
			r.trimTo(r.log.next.offset - kept)
			r.pass(20 * time.Millisecond)
		}
		if rolls := r.step.Metrics().Rolls; rolls > appends/5 {
			t.Errorf("%d rolls for %d trims", rolls, appends)
		}
	}
}

func TestBusyQueueRollsOnlyOnceAMinute(t *testing.T) {
	r, _ := queueRig(t, 1<<30)
	for range 100 {
		r.fill(1, 50<<10)
		r.trimTo(r.log.next.offset - 2)
		r.pass(time.Second)
	}
	if rolls, cleaned := r.step.Metrics().Rolls, r.step.shards[0].counters.segmentsCleaned.Load(); rolls != 1 || cleaned != 0 {
		t.Errorf("%d rolls and %d rewrites in 100 s", rolls, cleaned)
	}
}

func TestChangesOfOneLogShareCheckpoints(t *testing.T) {
	r, d := queueRig(t, 1<<30)
	ctx, s := t.Context(), r.step.shards[0]
	for i := range 1000 { // closed logs are listed too
		entry, _ := r.log.checkpointEntry()
		entry.LogID = LogID{2, byte(i), byte(i >> 8)}
		s.checkpointer.put(entry)
	}
	want := r.fill(1, 100)
	first, firstID := r.log, r.id
	for i := range byte(10) { // with more logs, write-back takes smaller pieces
		r.id = LogID{5, i}
		r.open()
	}
	for name, change := range map[string]func(i byte) error{
		"creation": func(i byte) error {
			r.id = LogID{3, i}
			r.open()
			r.fill(1, 25<<10)
			return nil
		},
		"deletion": func(i byte) error {
			r.id = LogID{4, i}
			r.open()
			r.fill(1, 100)
			return r.step.Delete(ctx, r.id)
		},
		"truncation": func(byte) error {
			r.log, r.id = first, firstID
			want = append(want, r.fill(2, 100)[0])
			return r.step.Truncate(ctx, r.id, r.log.next.offset-2)
		},
	} {
		r.pass(2 * plan.TrimAge)
		before := s.counters.checkpoints.Load()
		for i := range byte(8) {
			if err := change(i); err != nil {
				t.Fatal(err)
			}
			r.pass(200 * time.Millisecond)
		}
		if n := s.counters.checkpoints.Load() - before; n > 2 {
			t.Errorf("%s: %d checkpoints", name, n)
		}
	}
	r.pass(2 * plan.TrimAge)
	if files := strings.Join(d.List(), " "); strings.Contains(files, deletedSuffix) {
		t.Errorf("deleted logs are left: %s", files)
	}
	r.id = firstID
	r.again(d, 1)
	r.expect(want, r.readAll(0))
}

// Without a journal, the appends after a truncation reach the segment before any checkpoint has its generation.
func TestTruncationWithoutACheckpointKeepsEpochs(t *testing.T) {
	for _, kept := range []int{0, 1} {
		r, d := crashRig(t, LogConfig{}, func(o *Options) { o.JournalBytes, o.AmortizeCheckpoints = 0, true })
		r.step.EnableEpochCheckpoints()
		all := r.fill(2, 100)
		if err := r.step.Truncate(t.Context(), r.id, all[kept].BaseOffset()); err != nil {
			t.Fatal(err)
		}
		want := append(all[:kept], r.fill(1, 100)...)
		r.again(d, 1)
		r.expect(want, r.readAll(0))
	}
}

func TestCreationsShareTheFsyncOfTheRoot(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	s, broken := r.step.shards[0], errors.New("broken")
	d.AddFault(crash.Fault{Kind: disk.SyncDirectory, Path: ".", Nth: 2, Err: broken})
	before, failures := s.checkpointer.root.started, 0
	for range 10 {
		s.start("sync", func(j *job) {
			if errors.Is(s.checkpointer.root.sync(j), broken) {
				failures++
			}
		})
	}
	r.settle()
	if syncs := s.checkpointer.root.started - before; syncs != 2 || failures != 9 {
		t.Errorf("%d fsyncs, of which the second has failed %d callers", syncs, failures)
	}
}
