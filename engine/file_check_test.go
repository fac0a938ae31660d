package engine

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
)

func checkingFiles(o *Options) { o.FileCheckInterval = DefaultFileCheckInterval }

// checkedRig has a log of several segments in a real directory, with a journal.
func checkedRig(t *testing.T) (*rig, []record.Batch) {
	r := newRig(t)
	r.config.SegmentBytes = 16 << 10
	r.tune = func(o *Options) {
		checkingFiles(o)
		o.JournalBytes = 1 << 20
	}
	r.start()
	r.open()
	all := r.fill(20, 1000)
	r.close()
	r.start()
	r.open()
	all = append(all, r.fill(2, 1000)...)
	r.pass(DefaultFileCheckInterval)
	return r, all
}

// tryProduce returns the error of an append.
func (r *rig) tryProduce() error {
	p := r.submit(batchOf(1, 1, 10, 1))
	if r.settle(); p.answered != 1 {
		r.Fatalf("the append has %d responses", p.answered)
	}
	return p.Appends[0].Err
}

// mistakes are what other programs do to a file.
var mistakes = map[string]func(path string) error{
	"removed":   os.Remove,
	"truncated": func(path string) error { return os.Truncate(path, 0) },
	"rotated": func(path string) error {
		return errors.Join(os.Rename(path, path+".1"), os.WriteFile(path, nil, 0o600))
	},
	"replaced": func(path string) error {
		content, err := os.ReadFile(path)
		return errors.Join(err, os.WriteFile(path+"~", content, 0o600), os.Rename(path+"~", path))
	},
}

// forEachMistake applies each to the file that name returns, lets one interval pass, and calls check.
func forEachMistake(t *testing.T, name func(*rig) string, check func(r *rig, mistake string, all []record.Batch)) {
	for mistake, apply := range mistakes {
		t.Run(mistake, func(t *testing.T) {
			r, all := checkedRig(t)
			if err := apply(filepath.Join(r.root, name(r))); err != nil {
				t.Fatal(err)
			}
			r.pass(DefaultFileCheckInterval)
			check(r, mistake, all)
		})
	}
}

// expectAfterCrash requires that recovery finds exactly these batches, and a log that works.
func (r *rig) expectAfterCrash(all []record.Batch) {
	r.Helper()
	r.crash()
	r.start()
	r.open()
	r.expect(all, r.readAll(0))
	r.fill(1, 10)
	r.close()
}

func TestChangedActiveSegmentPoisonsTheLog(t *testing.T) {
	forEachMistake(t, func(r *rig) string { return r.log.active.path() }, func(r *rig, _ string, _ []record.Batch) {
		if r.log.Failure() == nil {
			r.Error("the idle log has not failed")
		}
		if err := r.tryProduce(); !errors.Is(err, ErrPoisoned) || !errors.Is(err, ErrCorrupt) {
			r.Errorf("an append returns %v", err)
		}
	})
}

func TestChangedSealedSegmentIsQuarantined(t *testing.T) {
	forEachMistake(t, func(r *rig) string { return r.log.segments[0].path() }, func(r *rig, mistake string, _ []record.Batch) {
		want := []OffsetRange{{0, r.log.segments[0].NextOffset}}
		if mistake == "replaced" {
			want = nil
		}
		r.pass(2 * DefaultFileCheckInterval)
		if got := r.log.Quarantined(); !slices.Equal(got, want) || len(r.log.corruptRanges) != len(want) {
			r.Errorf("%v is quarantined, want %v", got, want)
		}
		r.fill(1, 10)
	})
}

func TestChangedManifestOrCheckpointIsWrittenAgain(t *testing.T) {
	for _, name := range []func(*rig) string{
		func(r *rig) string { return r.log.meta.path() },
		func(*rig) string { return segment.CheckpointName(0) },
	} {
		forEachMistake(t, name, func(r *rig, _ string, all []record.Batch) {
			if info, err := os.Stat(filepath.Join(r.root, name(r))); err != nil || info.Size() == 0 {
				r.Fatalf("%s was not written again: %v", name(r), err)
			}
			r.expectAfterCrash(append(all, r.fill(2, 1000)...))
		})
	}
}

func TestChangedJournalLosesNothing(t *testing.T) {
	forEachMistake(t, func(*rig) string { return segment.JournalName(0) }, func(r *rig, _ string, all []record.Batch) {
		if err := r.tryProduce(); !errors.Is(err, ErrJournalChanged) || errors.Is(err, ErrCorrupt) {
			r.Errorf("an append returns %v", err)
		}
		r.expectAfterCrash(all)
	})
}

func TestRemovedStagingFileIsNotUsed(t *testing.T) {
	r, d := crashRig(t, LogConfig{FlushMessages: 1000}, func(o *Options) {
		checkingFiles(o)
		o.JournalBytes = 1 << 20
	})
	r.step.EnableStaging()
	r.fill(2, 100)
	file := &r.step.shards[0].stage.file
	if r.pass(DefaultFileCheckInterval); file.memory == nil || file.disabled {
		t.Fatal("the shard does not stage")
	}
	if err := remove(d, segment.StageName(0)); err != nil {
		t.Fatal(err)
	}
	if r.pass(DefaultFileCheckInterval); !file.disabled {
		t.Error("the shard still stages")
	}
	r.fill(1, 100)
}

// With many logs, the rotation reaches one only after minutes.
func TestAppendsDoNotDependOnTheRotation(t *testing.T) {
	for name, idle := range map[string]time.Duration{"busy": DefaultFileCheckInterval, "idle": trustedIntervals * DefaultFileCheckInterval} {
		r, d := crashRig(t, LogConfig{}, checkingFiles)
		s := r.step.shards[0]
		s.timers.clear(&s.fileCheck.timer)
		r.pass(time.Minute)
		r.fill(1, 100) // waits for a check
		if err := remove(d, r.log.active.path()); err != nil {
			t.Fatal(err)
		}
		r.pass(idle)
		if name == "busy" {
			r.fill(1, 100)
			s.fileCheck.drain(s) // as the next interval does, but without a budget for the rotation
			r.settle()
		}
		if err := r.tryProduce(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: an append returns %v", name, err)
		}
	}
}

// idleRig has a log whose last check is too old for an acknowledgement.
func idleRig(t *testing.T, config LogConfig) (*rig, *crash.Disk) {
	r, d := crashRig(t, config, func(o *Options) {
		checkingFiles(o)
		o.JournalBytes = 1 << 20
	})
	r.step.EnableStaging()
	r.fill(1, 100)
	s := r.step.shards[0]
	s.timers.clear(&s.fileCheck.timer)
	r.pass(time.Minute)
	return r, d
}

func TestOnlyTheAcknowledgementWaitsForTheCheck(t *testing.T) {
	for name, config := range map[string]LogConfig{"durable": {}, "relaxed": {FlushMessages: 1000}} {
		for _, removed := range []bool{false, true} {
			r, d := idleRig(t, config)
			before := r.log.Frontiers()
			if removed {
				if err := remove(d, r.log.active.path()); err != nil {
					t.Fatal(err)
				}
			}
			d.AddFault(crash.Fault{Kind: disk.Stat, Effect: crash.Hang})
			p := r.submit(batchOf(1, 1, 10, 1))
			r.turn()
			written, _ := r.log.durableRun()
			if r.log.withStaged(written) != before.Next+1 || p.answered != 0 || r.log.Frontiers().Written != before.Written {
				t.Errorf("%s: during the check, written to %d, %d responses, %+v", name, written, p.answered, r.log.Frontiers())
			}
			d.ClearFaults()
			r.settle()
			if err := p.Appends[0].Err; p.answered != 1 || (err != nil) != removed {
				t.Errorf("%s, removed %t: %d responses, %v", name, removed, p.answered, err)
			}
		}
	}
}

func TestAppendDoesNotWaitForTheRotation(t *testing.T) {
	r, d := idleRig(t, LogConfig{})
	d.AddFault(crash.Fault{Kind: disk.Stat, Effect: crash.Hang, Nth: 2}) // the first is of the shard's own files
	s := r.step.shards[0]
	s.fileCheck.expire(s)
	r.turn()
	p := r.submit(batchOf(1, 1, 10, 1))
	if r.turn(); !s.fileCheck.rotating || p.answered != 1 || p.Appends[0].Err != nil {
		t.Errorf("%d responses, %v", p.answered, p.Appends[0].Err)
	}
}

func TestShutdownEndsTheCheckThatAnAppendWaitsFor(t *testing.T) {
	r, d := idleRig(t, LogConfig{})
	d.AddFault(crash.Fault{Kind: disk.Stat, Effect: crash.Delay, Completions: 100})
	p := r.submit(batchOf(1, 1, 10, 1))
	if r.close(); p.answered != 1 || p.Appends[0].Err != nil {
		t.Errorf("%d responses, %v", p.answered, p.Appends[0].Err)
	}
}

// The check that an append waits for must not grow with the size of the log.
func TestCheckOfALogInUseSkipsSealedSegments(t *testing.T) {
	r, d := idleRig(t, LogConfig{SegmentBytes: 8 << 10})
	r.fill(20, 1000)
	if err := remove(d, r.log.segments[0].path()); err != nil {
		t.Fatal(err)
	}
	r.pass(time.Minute)
	if r.fill(1, 10); len(r.log.corruptRanges) > 0 {
		t.Error("the append has checked a sealed segment")
	}
}

// The size that the log expects can change while a Stat is under way.
func TestSuspicionAloneChangesNothing(t *testing.T) {
	r, _ := idleRig(t, LogConfig{})
	s, f := r.step.shards[0], r.log.active
	f.prepared += disk.BlockBytes
	s.fileCheck.beforeAppend(r.log)
	for !r.log.fileCheck.verifying && r.log.Failure() == nil {
		if err := r.step.Turn(); err != nil {
			t.Fatal(err)
		}
	}
	f.prepared -= disk.BlockBytes
	if err := r.tryProduce(); err != nil {
		t.Error(err)
	}
}

func TestExtendingASegmentDoesNotHideItsTruncation(t *testing.T) {
	r := newRig(t)
	r.tune = checkingFiles
	r.start()
	r.open()
	r.fill(2, 1000)
	if err := os.Truncate(filepath.Join(r.root, r.log.active.path()), 0); err != nil {
		t.Fatal(err)
	}
	p := r.submit(batchOf(1, 1, int(r.log.active.prepared), 1))
	if r.settle(); !errors.Is(p.Appends[0].Err, ErrCorrupt) {
		t.Errorf("the append returns %v", p.Appends[0].Err)
	}
}

func TestRotationIsBoundedAndReachesEveryLog(t *testing.T) {
	r, _ := crashRig(t, LogConfig{}, checkingFiles)
	s := r.step.shards[0]
	for i := range 9 {
		if _, err := r.step.Create(context.Background(), LogSpec{ID: LogID{1, byte(i)}, Label: "idle", Replica: new(aloneReplica)}); err != nil {
			t.Fatal(err)
		}
	}
	var taken []*Log
	for range 5 {
		s.fileCheck.budget = 4 // two logs
		taken = append(taken, s.fileCheck.takeNext(s)...)
		if more := s.fileCheck.takeNext(s); len(more) > 0 {
			t.Fatalf("%d logs exceed the budget", len(more))
		}
	}
	if !slices.Equal(taken, s.logs.snapshot()) {
		t.Errorf("the rotation has taken %d of %d logs", len(taken), s.logs.count)
	}
}

// Each Stat is held back, so that it sees the files in the middle of the shard's own changes.
func TestRoutineEventsPassTheFileCheck(t *testing.T) {
	var messages strings.Builder
	ctx := context.Background()
	r, d := crashRig(t, LogConfig{SegmentBytes: 8 << 10, RetentionBytes: 32 << 10, Delete: true, FileDeleteMillis: 1}, func(o *Options) {
		o.FileCheckInterval, o.CheckpointInterval, o.JournalBytes = time.Millisecond, 3*time.Millisecond, 1<<20
		o.Logger = slog.New(slog.NewTextHandler(&messages, &slog.HandlerOptions{Level: slog.LevelWarn}))
	})
	stats := d.AddFault(crash.Fault{Kind: disk.Stat, Effect: crash.Delay, Completions: 25})
	for i := range 120 {
		r.now += time.Millisecond
		var err error
		switch f := r.log.Frontiers(); i % 12 {
		case 7:
			err = r.step.Truncate(ctx, r.id, max(f.Next-6, f.Start))
		case 9:
			err = r.step.AdvanceStart(ctx, r.id, max(f.Next-4, f.Start))
		default:
			r.fill(2, 3000)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	r.now += time.Millisecond
	if err := r.step.Delete(ctx, r.id); err != nil {
		t.Fatal(err)
	}
	r.close()
	if stats.Fired() < 100 || messages.Len() > 0 {
		t.Errorf("after %d checks: %s", stats.Fired(), &messages)
	}
}

func TestStatusFromDuringAReplacementIsIgnored(t *testing.T) {
	old, current := disk.FileStatus{Path: "f", Inode: 1, Bytes: 1}, disk.FileStatus{Path: "f", Inode: 2, Bytes: 1}
	for name, versions := range map[string][2]uint64{"under way": {1, 1}, "begun since": {0, 1}, "ended since": {0, 2}} {
		p := pair{version: versions[1]}
		during := p.tampered(old, versions[0])
		p.version = 2
		if during || p.tampered(current, 2) || !p.tampered(old, 2) {
			t.Errorf("%s: the file counts as %+v", name, p.seen)
		}
	}
}
