package engine

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/test/kit/testenv"
)

func (r *disksRig) closeDisk(index int) {
	r.Helper()
	if err := r.step.CloseDisk(r.Context(), index); err != nil {
		r.Fatal(err)
	}
}

// reopenDisk brings a closed disk back with those of the first count logs that are on it.
func (r *disksRig) reopenDisk(index, count int) error {
	err := r.step.ReopenDisk(r.Context(), index, DiskOptions{})
	for n := 0; n < count && err == nil; n++ {
		if at, _ := r.step.DiskOf(numbered(n)); at == index {
			spec := numberedSpec(n)
			spec.Config = r.config
			_, err = r.step.RecoverLog(r.Context(), index, spec)
		}
	}
	if err != nil {
		r.step.FailDisk(index, err)
		return err
	}
	expectOffline(r.TB.(*testing.T), "before the admission", r.step.Disks()[index].Err)
	return r.step.AdmitDisk(index)
}

func TestFailedDiskIsReopened(t *testing.T) {
	for name, fault := range map[string]crash.Fault{
		"every operation": {Err: syscall.EIO},
		"fsync":           {Kind: disk.Flush, Err: syscall.EIO},
		"write":           {Kind: disk.Write, Err: syscall.EROFS},
	} {
		for _, count := range []int{1, 2} {
			for _, journal := range []int64{0, JournalBytesMin} {
				r := newDisksRig(t, count, journal)
				r.start()
				logs := r.openLogs(6)
				for round := range uint64(3) {
					r.mustWrite(logs...)
					r.disks[0].AddFault(fault)
					if errors.Join(r.write(logs...)...) == nil {
						t.Fatalf("%s: the appends succeeded", name)
					}
					if cause := r.step.WriteFailure(t.Context(), 0); cause != nil {
						r.step.SuspendDisk(0, cause)
					}
					r.closeDisk(0)
					if err := r.reopenDisk(0, 6); err == nil {
						t.Fatalf("%s: the disk is admitted while it fails", name)
					}
					r.closeDisk(0)
					for i, err := range r.write(logs...) {
						if errors.Is(err, ErrPoisoned) != (logs[i].Disk() == 0) {
							t.Fatalf("%s: an append to disk %d: %v", name, logs[i].Disk(), err)
						}
					}
					r.disks[0].ClearFaults()
					r.disks[0] = r.disks[0].Crash(round) // only the device counts
					if err := r.reopenDisk(0, 6); err != nil {
						t.Fatalf("%s, %d disks, journal %d: %v", name, count, journal, err)
					}
					logs = r.openLogs(6)
					r.expectKept(logs...)
					for _, r.log = range logs {
						r.kept[r.log.id] = r.readAll(0) // with what was stored but not acknowledged
					}
					if m := r.step.Metrics(); m.Logs != 6 || m.PoisonedLogs+m.PoisonedShards+m.WaitingAppends != 0 {
						t.Fatalf("%s: %+v", name, m)
					}
				}
				r.mustWrite(logs...)
				r.powerOff()
				r.start()
				r.expectKept(r.openLogs(6)...)
				if r.close(); r.tail.InUseBytes() != 0 {
					t.Errorf("%s: %d bytes are still in use", name, r.tail.InUseBytes())
				}
			}
		}
	}
}

func TestHungDiskIsClosedOnlyAfterItsOperations(t *testing.T) {
	r := newDisksRig(t, 2, JournalBytesMin)
	r.start()
	logs := r.openLogs(4)
	r.mustWrite(logs...)
	r.disks[0].AddFault(crash.Fault{Kind: disk.Write, Effect: crash.Hang})
	r.step.Append(&groupOf(9, 300, logs...).AppendGroup)
	r.run(21 * time.Second)
	expectOffline(t, "the hung disk", r.step.Disks()[0].Err)
	turns := 0
	r.step.drive = func() error {
		if turns++; turns == 100 {
			if _, open := r.step.Log(logs[0].id); !open || logs[0].Disk() != 0 {
				t.Error("the disk was closed under a write")
			}
			r.disks[0].ClearFaults()
		}
		return r.step.Turn()
	}
	if r.closeDisk(0); turns < 100 {
		t.Fatal("CloseDisk did not wait for the device")
	}
	if err := r.reopenDisk(0, 4); err != nil {
		t.Fatal(err)
	}
	r.expectKept(r.openLogs(4)...)
	if d := r.step.Disks()[0]; d.Pending != 0 || d.Reopened != 1 || d.Logs != 2 {
		t.Errorf("the reopened disk: %+v", d)
	}
	r.close()
}

func TestOlderCopyOfADiskIsNotAdmitted(t *testing.T) {
	r := newDisksRig(t, 2, JournalBytesMin)
	r.start()
	empty := r.disks[0].Kill(1)
	logs := r.openLogs(4)
	r.mustWrite(logs...)
	snapshot := r.disks[0].Kill(1)
	r.mustWrite(logs...)
	r.step.FailDisk(0, syscall.EIO)
	r.closeDisk(0)
	current := r.disks[0]
	for _, r.disks[0] = range []*crash.Disk{snapshot, empty, snapshot} {
		if err := r.reopenDisk(0, 4); !errors.Is(err, ErrDiskOutdated) {
			t.Fatalf("got %v", err)
		}
		r.closeDisk(0)
		_, err := r.step.Create(t.Context(), numberedSpec(0))
		expectOffline(t, "Create", err)
	}
	r.disks[0] = current
	if err := r.reopenDisk(0, 4); err != nil {
		t.Fatal(err)
	}
	r.expectKept(r.openLogs(4)...)
	r.close()
}

func TestLateDiskWithADuplicateIsNotAdmitted(t *testing.T) {
	r := newDisksRig(t, 2, JournalBytesMin)
	tune := r.tune
	r.tune = func(o *Options) { tune(o); o.Disks[0].Reopenable = true }
	r.start()
	r.mustWrite(r.openLogs(4)...)
	r.powerOff()
	r.missing[0] = true
	r.start()
	if _, err := r.step.Create(t.Context(), numberedSpec(0)); err != nil {
		t.Fatal(err)
	}
	if err := r.reopenDisk(0, 4); !errors.Is(err, ErrDuplicateLog) {
		t.Errorf("got %v", err)
	}
	r.close()
}

// bringBack reopens a disk, and the log if it is not open on the other one. The error is why the log stays offline.
func (r *moveRig) bringBack(index int) error {
	r.Helper()
	err := r.step.ReopenDisk(r.Context(), index, DiskOptions{})
	if _, open := r.step.Log(r.id); err == nil && !open {
		r.alone = new(aloneReplica)
		spec := LogSpec{ID: r.id, Label: "orders-3", Config: r.config, Replica: r.alone}
		if at, _ := r.step.DiskOf(r.id); at == index {
			if _, err := r.step.RecoverLog(r.Context(), index, spec); errors.Is(err, ErrDiskOutdated) {
				r.Fatal(err)
			}
		}
	}
	if err = errors.Join(err, r.step.AdmitDisk(index)); err != nil {
		r.Fatalf("after %d turns, with %v: %v", r.turns, r.directories(), err)
	}
	log, open := r.step.Log(r.id)
	if !open {
		return r.reopen()
	}
	r.log = log
	return r.step.Lead(r.Context(), r.id, max(log.lastEpoch(), log.epochLead)+1)
}

func TestDiskFailsAndReturnsAtAnyPointOfAMove(t *testing.T) {
	relaxed := smallSegments
	relaxed.FlushMessages = 1000
	for _, config := range []LogConfig{smallSegments, relaxed} {
		for index := range 2 {
			for steps, done := index, false; !done; steps += testenv.Volume(19, 1) {
				r := newMoveRig(t, config, 2, uint64(steps))
				r.moveTo(1)
				for range steps {
					r.turn()
				}
				done = !r.moving()
				r.step.FailDisk(index, syscall.EIO)
				if err := r.step.CloseDisk(t.Context(), index); err != nil {
					t.Fatal(err)
				}
				r.disks[index] = r.disks[index].Kill(uint64(steps))
				if err := r.bringBack(index); err != nil && (len(r.reopenAsAsked(uint64(steps))) == 0 || r.log == nil) {
					t.Fatalf("disk %d after %d steps, with %v: %v", index, steps, r.directories(), err)
				}
				r.finish()
				r.verify()
				r.moveTo(1 - r.log.Disk())
				r.finish()
				r.verify()
				r.stop()
			}
		}
	}
}

func TestLateDiskCompletesAnInterruptedMove(t *testing.T) {
	r := newMoveRig(t, smallSegments, 2, 1)
	r.moveTo(1)
	var last []string
	for n := 0; r.moving(); n++ {
		if r.turn(); n%testenv.Volume(19, 1) != 0 && slices.Equal(last, r.directories()) {
			continue
		}
		last = r.directories()
		for absent := range 2 {
			after := r.crashed(n%2 == 0, uint64(n))
			after.mounts = true
			after.boot(absent)
			if err := after.reopen(); err != nil && !errors.Is(err, ErrDiskOffline) {
				t.Fatal(err)
			}
			after.pass(200 * time.Millisecond)
			if err := after.bringBack(absent); err != nil {
				t.Fatalf("with %v and disk %d late: %v", last, absent, err)
			}
			after.verify()
			after.stop()
		}
	}
	r.finish()
	r.stop()
}

func TestSourceIsClosedOnlyAfterTheSwitchOfAMove(t *testing.T) {
	r := newMoveRig(t, smallSegments, 1, 1)
	r.moveTo(1)
	r.untilCommit()
	rename := r.disks[1].AddFault(crash.Fault{Kind: disk.Rename, Effect: crash.Hang})
	r.until("the target's rename", func() bool { return rename.Fired() > 0 })
	r.step.FailDisk(0, syscall.EIO)
	turns := 0
	r.step.drive = func() error {
		if turns++; turns == 100 {
			r.disks[1].ClearFaults()
		}
		return r.step.Turn()
	}
	if err := r.step.CloseDisk(t.Context(), 0); err != nil || r.log.Disk() != 1 {
		t.Fatalf("the log is on disk %d: %v", r.log.Disk(), err)
	}
	if err := r.bringBack(0); err != nil {
		t.Fatal(err)
	}
	r.finish()
	r.verify()
	r.stop()
}

func TestOneBadLogInterruptsTheOthersOnlyTwice(t *testing.T) {
	r := newDisksRig(t, 1, 0)
	r.start()
	logs := r.openLogs(3)
	r.mustWrite(logs...)
	poison := func(n int) (reopened bool) {
		r.disks[0].AddFault(crash.Fault{Kind: disk.Flush, Path: numbered(n).String() + "/*.log", Err: syscall.EIO})
		if r.write(logs[n])[0] == nil {
			t.Fatal("the append succeeded")
		}
		r.disks[0].ClearFaults()
		cause := r.step.WriteFailure(t.Context(), 0)
		if cause == nil {
			return false
		}
		r.step.SuspendDisk(0, cause)
		r.closeDisk(0)
		r.disks[0] = r.disks[0].Crash(1)
		if err := r.reopenDisk(0, 3); err != nil {
			t.Fatal(err)
		}
		logs = r.openLogs(3)
		return true
	}
	if got := []bool{poison(0), poison(0), poison(0)}; !slices.Equal(got, []bool{true, true, false}) || r.step.Disks()[0].WriteFailed {
		t.Fatalf("reopened: %v; %+v", got, r.step.Disks()[0])
	}
	if !poison(1) {
		t.Fatal("the disk is not reopened for another log")
	}
	v := r.step.volumes[0]
	v.reopenedFor[numbered(0)] = reopenings{reopeningsMax, r.step.options.Monotonic() - reopeningsMemory}
	if r.step.WriteFailure(t.Context(), 0) != nil || !poison(0) {
		t.Fatal("a log that has worked for long is not recovered")
	}
}

// The server stops when it is told that the disk with the metadata has failed.
func TestFailedReopeningIsNoNewDiskFailure(t *testing.T) {
	r := newDisksRig(t, 2, JournalBytesMin)
	r.start()
	r.mustWrite(r.openLogs(4)...)
	r.step.SuspendDisk(0, syscall.EIO)
	r.closeDisk(0)
	r.disks[0].AddFault(crash.Fault{Kind: disk.Flush, Err: syscall.EIO})
	if err := r.reopenDisk(0, 4); err == nil || len(r.failed) > 0 {
		t.Fatalf("reopening: %v; failed disks: %v", err, r.failed)
	}
	r.closeDisk(0)
	r.disks[0].ClearFaults()
	r.disks[0] = r.disks[0].Crash(1)
	if err := r.reopenDisk(0, 4); err != nil {
		t.Fatal(err)
	}
	if r.step.FailDisk(0, syscall.EIO); !slices.Equal(r.failed, []int{0}) {
		t.Fatalf("failed disks: %v", r.failed)
	}
}

// The copy is longer than the log, but lacks the record that was acknowledged after the truncation.
func TestCopyFromBeforeATruncationIsNotAdmitted(t *testing.T) {
	r := newDisksRig(t, 1, JournalBytesMin)
	r.start()
	logs := r.openLogs(1)
	for range 3 {
		r.mustWrite(logs...)
	}
	snapshot := r.disks[0].Kill(1)
	if err := r.step.Truncate(t.Context(), logs[0].id, 0); err != nil {
		t.Fatal(err)
	}
	r.mustWrite(logs...)
	r.step.FailDisk(0, syscall.EIO)
	r.closeDisk(0)
	r.disks[0] = snapshot
	if err := r.reopenDisk(0, 1); !errors.Is(err, ErrDiskOutdated) {
		t.Fatalf("got %v", err)
	}
}

func TestDiskThatFailedDuringAResetIsAdmitted(t *testing.T) {
	r := newDisksRig(t, 1, JournalBytesMin)
	r.start()
	logs := r.openLogs(1)
	r.mustWrite(logs...)
	r.disks[0].AddFault(crash.Fault{Path: "*/log.meta*", Err: syscall.EIO})
	if r.step.onLog(t.Context(), logs[0].id, func(j *job, l *Log) error { return l.reset(j, Reset{Offset: 1000}) }) == nil || logs[0].gen == 0 {
		t.Fatal("the reset has not failed at its manifest")
	}
	r.step.FailDisk(0, syscall.EIO)
	r.closeDisk(0)
	r.disks[0].ClearFaults()
	r.disks[0] = r.disks[0].Crash(1)
	if err := r.reopenDisk(0, 1); err != nil {
		t.Fatal(err)
	}
	r.expectKept(r.openLogs(1)...)
}

// admitWithoutLog brings the only disk back while its only log cannot be opened.
func (r *disksRig) admitWithoutLog() {
	r.Helper()
	if err := r.step.ReopenDisk(r.Context(), 0, DiskOptions{}); err != nil {
		r.Fatal(err)
	}
	r.disks[0].AddFault(crash.Fault{Path: "*/*.log", Err: syscall.EMFILE})
	if _, err := r.step.RecoverLog(r.Context(), 0, numberedSpec(0)); !errors.Is(err, syscall.EMFILE) {
		r.Fatalf("RecoverLog: %v", err)
	}
	r.disks[0].ClearFaults()
	if err := r.step.AdmitDisk(0); err != nil {
		r.Fatal(err)
	}
}

// failAndClose takes the first disk offline, and returns what its device has.
func (r *disksRig) failAndClose() *crash.Disk {
	r.Helper()
	r.step.FailDisk(0, syscall.EIO)
	r.closeDisk(0)
	r.disks[0].ClearFaults()
	r.disks[0] = r.disks[0].Crash(1)
	return r.disks[0]
}

func TestOlderLogDoesNotOpenAfterItsDiskIsAdmitted(t *testing.T) {
	r := newDisksRig(t, 1, JournalBytesMin)
	r.start()
	logs := r.openLogs(1)
	r.mustWrite(logs...)
	snapshot := r.disks[0].Kill(1)
	r.mustWrite(logs...)
	r.failAndClose()
	r.disks[0] = snapshot
	for range 2 {
		r.admitWithoutLog()
		for _, open := range []func(context.Context, LogSpec) (*Log, error){r.step.Open, r.step.Create} {
			if _, err := open(t.Context(), numberedSpec(0)); !errors.Is(err, ErrDiskOutdated) {
				t.Fatalf("got %v", err)
			}
		}
		if err := r.step.OutdatedLog(0); !errors.Is(err, ErrDiskOutdated) {
			t.Fatalf("the disk reports %v", err)
		}
		r.failAndClose()
	}
	r.admitWithoutLog()
	if err := r.step.Remove(t.Context(), logs[0].id); err != nil {
		t.Fatal(err)
	}
	r.failAndClose()
	if err := r.reopenDisk(0, 0); err != nil {
		t.Fatalf("after the removal of the log: %v", err)
	}
}

func TestLogCanLeaveADiskThatHasReturned(t *testing.T) {
	for _, opensLate := range []bool{false, true} {
		r := newDisksRig(t, 2, JournalBytesMin)
		r.start()
		r.mustWrite(r.openLogs(1)...)
		if r.failAndClose(); opensLate {
			r.admitWithoutLog()
		} else if err := r.reopenDisk(0, 1); err != nil {
			t.Fatal(err)
		}
		l := r.openLogs(1)[0]
		r.expectKept(l)
		if err := r.step.MoveToDisk(l.id, 1); err != nil {
			t.Fatal(err)
		}
		r.run(time.Second)
		r.failAndClose()
		if err := r.reopenDisk(0, 1); err != nil || l.Disk() != 1 {
			t.Fatalf("with the log on disk %d: %v", l.Disk(), err)
		}
	}
}

func TestOlderCopyIsNotAdmittedAfterAnAttemptThatOpenedTheLog(t *testing.T) {
	r := newDisksRig(t, 1, JournalBytesMin)
	r.start()
	logs := r.openLogs(1)
	snapshot := r.disks[0].Kill(1)
	r.mustWrite(logs...)
	r.failAndClose()
	if err := r.step.ReopenDisk(t.Context(), 0, DiskOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := r.step.RecoverLog(t.Context(), 0, numberedSpec(0)); err != nil {
		t.Fatal(err)
	}
	r.failAndClose()
	r.disks[0] = snapshot
	if err := r.reopenDisk(0, 1); !errors.Is(err, ErrDiskOutdated) {
		t.Fatalf("got %v", err)
	}
}

// The manifest is replaced twice. Without a fault, the truncation ends before the disk fails.
func TestOlderCopyIsNotAdmittedAtAnyPointOfATruncation(t *testing.T) {
	for nth := 1; nth <= 3; nth++ {
		for _, keep := range []bool{true, false} {
			r := newDisksRig(t, 1, JournalBytesMin)
			r.start()
			l := r.openLogs(1)[0]
			r.mustWrite(l)
			snapshot, offset := r.disks[0].Kill(1), int64(0)
			if r.mustWrite(l); keep {
				offset = l.next.offset
			}
			r.mustWrite(l)
			r.disks[0].AddFault(crash.Fault{Kind: disk.Write, Path: "*/log.meta*", Nth: nth, Err: syscall.EIO})
			if err := r.step.Truncate(t.Context(), l.id, offset); (err == nil) != (nth == 3) {
				t.Fatalf("fault %d: %v", nth, err)
			}
			current := r.failAndClose()
			r.disks[0] = snapshot
			if err := r.reopenDisk(0, 1); !errors.Is(err, ErrDiskOutdated) {
				t.Errorf("fault %d at offset %d: the copy returns with %v", nth, offset, err)
				continue
			}
			r.closeDisk(0)
			r.disks[0] = current
			if err := r.reopenDisk(0, 1); err != nil {
				t.Errorf("fault %d at offset %d: the disk returns with %v", nth, offset, err)
			}
		}
	}
}
