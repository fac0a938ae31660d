package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
)

// cycle closes a disk and brings it back with what its device has.
func (r *moveRig) cycle(index int, seed uint64) {
	r.Helper()
	if err := r.step.CloseDisk(r.Context(), index); err != nil {
		r.Fatal(err)
	}
	r.disks[index] = r.disks[index].Crash(seed)
	_ = r.bringBack(index) // the log may need the other disk too
}

// reopenAsAsked does what the server does, until no disk reports a failure. It returns the disks that it has reopened.
func (r *moveRig) reopenAsAsked(seed uint64) (reopened []int) {
	r.Helper()
	for range 4 {
		for _, index := range []int{1, 0} {
			if cause := r.step.WriteFailure(r.Context(), index); cause != nil {
				r.step.SuspendDisk(index, cause)
				r.cycle(index, seed)
				reopened = append(reopened, index)
			}
		}
	}
	return reopened
}

// failSwitch moves the log until one operation of its renames fails on a disk.
func (r *moveRig) failSwitch(index int, kind disk.Kind) {
	r.Helper()
	r.moveTo(1)
	r.until("the rename", func() bool { return r.step.mover.running[0].committing != nil })
	fault := crash.Fault{Kind: kind, Path: ".", Err: syscall.EIO, Times: 1}
	if kind == disk.Rename {
		fault.Path = []string{"*.moved", "*.future"}[index]
	}
	r.disks[index].AddFault(fault)
	r.finish()
	if len(r.step.mover.undecided(r.id)) == 0 {
		r.Fatalf("the switch has not failed: %v", r.directories())
	}
}

func TestFailedSwitchEndsWithoutARestart(t *testing.T) {
	for i, kind := range []disk.Kind{disk.Rename, disk.SyncDirectory} {
		for index := range 2 {
			for seed, offline := range [][]int{nil, nil, {0}, {1}, {0, 1}, {1, 0}} {
				if skipsCombination(i, index, seed) {
					continue
				}
				t.Run(fmt.Sprint(kind, index, seed), func(t *testing.T) {
					r := newMoveRig(t, smallSegments, 2, uint64(seed))
					r.failSwitch(index, kind)
					for _, index := range offline {
						r.step.FailDisk(index, syscall.EIO)
					}
					for _, index := range offline {
						r.cycle(index, uint64(seed))
					}
					if reopened := r.reopenAsAsked(uint64(seed)); len(reopened) > 2 || r.log == nil || r.log.usable() != nil {
						t.Fatalf("after reopening %v, the log is not usable: %v", reopened, r.directories())
					}
					r.quiet = false
					r.finish()
					r.verify()
					r.crashed(true, 1).recovers(bothDisks)
					r.moveTo(1 - r.log.Disk())
					r.finish()
					r.verify()
					r.stop()
				})
			}
		}
	}
}

// The source is away again when the target returns.
func TestFailedSwitchEndsWhenItsDisksTakeTurns(t *testing.T) {
	for _, kind := range []disk.Kind{disk.Rename, disk.SyncDirectory} {
		r := newMoveRig(t, smallSegments, 2, 1)
		r.failSwitch(1, kind)
		r.step.FailDisk(0, syscall.EIO)
		r.cycle(0, 1)
		r.step.FailDisk(0, syscall.EIO)
		r.step.FailDisk(1, syscall.EIO)
		if err := r.step.CloseDisk(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		r.disks[1] = r.disks[1].Kill(1)
		if err := r.bringBack(1); (err == nil) != (kind == disk.SyncDirectory) {
			t.Fatalf("with %v: %v", r.directories(), err)
		}
		if r.cycle(0, 1); r.log == nil || len(r.reopenAsAsked(1)) > 0 {
			t.Fatalf("the log is not usable: %v", r.directories())
		}
		r.verify()
		r.stop()
	}
}

func TestCopyThatCannotBeRenamedInterruptsItsDiskOnlyTwice(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	r.failSwitch(1, disk.Rename)
	r.step.FailDisk(0, syscall.EIO)
	r.cycle(0, 1)
	reopened := 0
	for ; reopened < 5; reopened++ {
		if _, err := r.step.CreateOn(t.Context(), numberedSpec(0), 1); reopened == 0 && err != nil {
			t.Fatal(err)
		}
		cause := r.step.WriteFailure(t.Context(), 1)
		if cause == nil {
			break
		}
		r.step.SuspendDisk(1, cause)
		if err := r.step.CloseDisk(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		r.disks[1] = r.disks[1].Kill(1)
		r.disks[1].AddFault(crash.Fault{Kind: disk.Rename, Path: "*.future", Err: syscall.EIO})
		if err := r.bringBack(1); !errors.Is(err, ErrPoisoned) {
			t.Fatal(err)
		}
	}
	if reopened != reopeningsMax {
		t.Errorf("the disk was reopened %d times", reopened)
	}
	r.crashed(true, 1).recovers(bothDisks)
	r.stop()
}

func TestOlderSourceDoesNotReplaceTheCopyOfAFailedSwitch(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	snapshot := r.disks[0].Kill(1)
	r.send(500)
	r.settle()
	r.failSwitch(1, disk.Rename)
	r.step.FailDisk(0, syscall.EIO)
	if err := r.step.CloseDisk(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	r.disks[0] = snapshot
	if err := r.bringBack(0); !errors.Is(err, ErrDuplicateLog) {
		t.Errorf("the older log opens with %v", err)
	}
	r.expectOnly("0:live", "1:future")
	r.stop()
}

// The third disk has a copy from an earlier attempt, whose removal must spare the directories of the failed switch.
func TestThirdDiskDecidesNoFailedSwitch(t *testing.T) {
	t.Run("after", func(t *testing.T) { returnThirdDisk(t, false) })
	t.Run("during", func(t *testing.T) { returnThirdDisk(t, true) })
}

func returnThirdDisk(t *testing.T, duringSwitch bool) {
	r := newDisksRig(t, 3, JournalBytesMin)
	r.start()
	l := r.openLogs(1)[0]
	r.mustWrite(l)
	has := func(index int, suffix string) bool {
		return slices.ContainsFunc(r.disks[index].List(), func(name string) bool { return strings.HasSuffix(name, suffix) })
	}
	r.step.FailDisk(2, syscall.EIO)
	r.closeDisk(2)
	r.disks[2] = r.disks[2].Kill(1)
	if err := r.disks[2].WriteFile(segment.MoveName{LogID: l.id, Token: 1, State: segment.MoveFuture}.String()+"/part", nil); err != nil {
		t.Fatal(err)
	}
	r.disks[1].AddFault(crash.Fault{Kind: disk.Rename, Path: "*.future", Err: syscall.EIO, Times: 1})
	if duringSwitch {
		r.disks[0].AddFault(crash.Fault{Kind: disk.Rename, Path: "*.moved", Effect: crash.Hang})
		turns := 0
		r.step.drive = func() error {
			if turns++; turns == 1000 { // the third disk waits for the paused log by now
				r.disks[0].ClearFaults()
			}
			return r.step.Turn()
		}
	}
	if err := r.step.MoveToDisk(l.id, 1); err != nil {
		t.Fatal(err)
	}
	if r.run(time.Second); !duringSwitch && !has(0, ".moved/") {
		t.Fatal("the switch has not failed")
	}
	if err := r.reopenDisk(2, 0); err != nil {
		t.Fatal(err)
	}
	if r.run(time.Second); !has(0, ".moved/") || !has(1, ".future/") {
		t.Fatalf("the source has %v, and the target %v", r.disks[0].List(), r.disks[1].List())
	}
}
