package engine

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
)

func (r *moveRig) untilCommit() {
	r.Helper()
	r.until("the commit", func() bool { return slices.Contains(r.directories(), "0:moved") })
}

func (r *moveRig) copyHasManifest() bool {
	return slices.ContainsFunc(r.disks[1].List(), func(name string) bool { return strings.HasSuffix(name, ".future/log.meta") })
}

// The node dies at the commit, and one disk is then restored from an earlier backup.
func TestInterruptedMoveWithRestoredDisk(t *testing.T) {
	for restored, want := range [][]string{{"0:live", "1:future"}, {"0:moved"}} {
		r := newMoveRig(t, smallSegments, 1, 1)
		backups := [2]*crash.Disk{r.disks[0].Kill(1)}
		r.send(100)
		r.moveTo(1)
		r.until("part of the copy", func() bool { return r.step.MoveCounters().CopiedBytes > 0 })
		backups[1] = r.disks[1].Kill(1)
		r.untilCommit()
		after := r.crashed(false, 1)
		after.disks[restored] = backups[restored]
		for range 2 {
			after.boot(bothDisks)
			if after.reopen() == nil {
				t.Errorf("disk %d restored: an outdated copy opens", restored)
			}
			after.pass(2 * time.Second)
			if got := after.directories(); !slices.Equal(got, want) {
				t.Errorf("disk %d restored: the directories are %v, want %v", restored, got, want)
			}
			if len(after.step.LogsOn(1-restored)) != 1 {
				t.Errorf("disk %d has the newest copy and looks empty", 1-restored)
			}
			after.close()
			after.disks = [2]*crash.Disk{after.disks[0].Crash(1), after.disks[1].Crash(1)}
		}
		r.stop()
	}
}

// A promoted copy that ends early is fenced, and the source is kept.
func TestPromotedCopyIsJudgedByItsCheckpoint(t *testing.T) {
	r := newMoveRig(t, smallSegments, 2, 1)
	r.moveTo(1)
	r.untilCommit()
	after, last := r.crashed(false, 1), r.log.active
	path := r.step.mover.running[0].futurePath(last.name)
	if err := after.disks[1].WriteFile(path, nil); err != nil || last.Bytes == 0 {
		t.Fatal(err, last.Bytes)
	}
	after.boot(bothDisks)
	if err := after.reopen(); err == nil {
		t.Error("the log opens without its last records")
	}
	after.pass(2 * time.Second)
	after.expectOnly("0:moved", "1:live")
	_ = after.step.Close(t.Context())
	r.stop()
}

func TestTargetFailsDuringTheCommit(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	r.moveTo(1)
	r.untilCommit()
	r.step.failVolume(r.step.volumes[1], syscall.EIO)
	r.finish()
	if r.verifyRecords(); r.refused != nil || r.log.Disk() != 0 {
		t.Fatalf("the log is on disk %d; %v", r.log.Disk(), r.refused)
	}
	r.crashed(true, 1).recovers(bothDisks)
	r.stop()
}

func TestShortSegmentIsNotPadded(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	r.quiet = true
	r.pass(10 * time.Second)
	first := r.log.segments[0].path()
	content, _ := r.disks[0].ReadFile(first)
	if err := r.disks[0].WriteFile(first, content[:disk.BlockBytes]); err != nil {
		t.Fatal(err)
	}
	r.moveTo(1)
	if r.finish(); r.log.Disk() != 0 || r.step.MoveCounters().Failed != 1 {
		t.Errorf("the log is on disk %d; %+v", r.log.Disk(), r.step.MoveCounters())
	}
	r.stop()
}

func TestAbandonedPauseLeavesNoManifest(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	hang := r.disks[1].AddFault(crash.Fault{Path: "*.future/log.meta.new", Effect: crash.Hang})
	r.moveTo(1)
	r.until("the hang", func() bool { return hang.Fired() > 0 })
	r.now += pauseLimit
	r.turn()
	r.disks[1].ClearFaults()
	r.until("the late log.meta", r.copyHasManifest)
	r.until("its removal", func() bool { return !r.copyHasManifest() })
	if !slices.Contains(r.directories(), "1:future") {
		t.Error("log.meta stayed until the switch")
	}
	r.stop()
}

// The cleanup of a stalled move runs after the next move has entered the log in the target's checkpoint.
func TestLateAbortSparesTheNextMove(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	r.quiet = true
	hang := r.disks[1].AddFault(crash.Fault{Kind: disk.MakeDirectory, Effect: crash.Hang, Times: 1})
	r.moveTo(1)
	r.until("the hang", func() bool { return hang.Fired() > 0 })
	r.now += moveStall
	r.until("the end of the move", func() bool { return !r.moving() })
	r.step.SetMoveRate(0)
	r.moveTo(1)
	r.until("the next entry", func() bool { return r.inCheckpoint(1) })
	r.disks[1].ClearFaults()
	r.pass(2 * time.Second)
	if !r.moving() || !r.inCheckpoint(1) {
		t.Errorf("moving is %t, and the target's checkpoint lists the log: %t", r.moving(), r.inCheckpoint(1))
	}
	r.stop()
}

func TestLateRenameIsNotCorruption(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	r.quiet = true
	hang := r.disks[0].AddFault(crash.Fault{Kind: disk.Rename, Path: "*.moved", Effect: crash.Hang})
	r.moveTo(1)
	r.until("the hang", func() bool { return hang.Fired() > 0 })
	r.now += moveStall
	r.until("the end of the move", func() bool { return !r.moving() })
	r.disks[0].ClearFaults()
	r.untilCommit()
	err := r.step.onLog(t.Context(), r.id, func(j *job, l *Log) error { return l.openToRead(j, l.segments[0]) })
	if !errors.Is(err, ErrUnreadable) {
		t.Errorf("a read ends with %v", err)
	}
	r.stop()
}
