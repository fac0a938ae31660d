package engine

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/test/kit/testenv"
)

// TestOvertakenJobs hangs each disk operation of each job in turn, while a change of the log runs to its end and new
// records arrive. A change that has to wait for the operation releases it. Afterwards the log must have exactly the
// acknowledged records, also after a power cut, and must have reported no problem.
func TestOvertakenJobs(t *testing.T) {
	stored := newOvertakeStart(t)
	for _, job := range overtakenJobs {
		for i, change := range overtakingChanges {
			t.Run(job.name+"/"+change.name, func(t *testing.T) { stored.hangEach(t, job, sampleFor(i), change.run) })
		}
	}
}

// A truncation ends the log at the first corrupt batch that is not quarantined. Its search for such batches must therefore
// begin again if a repair overtakes it.
func TestTruncationKeepsRecordsAfterCorruptionDespiteARepair(t *testing.T) {
	truncation := overtakenJob{
		prepare: func(r *overtakeRig) {
			r.corrupt(overtakeSecond + 6)
			r.detect(overtakeSecond + 6)
			_, err := r.step.Narrow(r.Context(), r.id, false)
			r.must(err)
			r.corrupt(overtakeDamaged)
		},
		run:          func(r *overtakeRig) { r.truncate(overtakeSecond + 4) },
		holdsAppends: true,
	}
	newOvertakeStart(t).hangEach(t, truncation, func(int) bool { return true }, func(r *overtakeRig) {
		_, err := r.step.Patch(r.Context(), r.id, copyOf(r.original, 0))
		r.expectAnswerable(err)
	})
}

// A move copies a file again only if its version has changed, and a repair saves another state under a snapshot's name.
func TestSnapshotReplacedByARepairHasANewVersion(t *testing.T) {
	r := newOvertakeStart(t).reopen(t)
	newest := func() fileVersion {
		files := r.log.fileVersions()
		return files[len(files)-1]
	}
	var copied fileVersion
	r.hung = r.disks[0].AddFault(crash.Fault{Kind: disk.Unlink, Path: r.path(newest().name), Effect: crash.Hang})
	r.onHang = func() {
		copied = newest()
		r.release()
	}
	r.discardAndPatch()
	r.await(r.step.Idle)
	if now := newest(); now.name != copied.name || now == copied {
		t.Errorf("the snapshot had the version %+v before it was removed, and now has %+v", copied, now)
	}
}

// sampleFor selects the operations that hang during a change. In the quick tier the changes take turns, so that each
// of a job's first operations meets a third of them, and each later one a ninth.
func sampleFor(change int) func(nth int) bool {
	return func(nth int) bool {
		turns := 3
		if nth > 16 {
			turns = 9
		}
		return (nth+change)%testenv.Volume(turns, 1) == 0
	}
}

// hangEach runs a job once for each of its selected operations, which hangs during change.
func (stored *overtakeRig) hangEach(t *testing.T, job overtakenJob, selected func(nth int) bool, change func(*overtakeRig)) {
	for nth, more := 1, true; more; nth++ {
		if !selected(nth) {
			continue
		}
		more = false
		t.Run(fmt.Sprint(nth), func(t *testing.T) {
			defer func() {
				if cause := recover(); cause != nil { // so that the other cases run
					t.Fatalf("panic: %v", cause)
				}
			}()
			r := stored.reopen(t)
			r.overtake(job, nth, func() {
				more = true
				change(r)
			})
			if nth == 1 && !more {
				t.Fatal("the job did not use the disk")
			}
			r.verify()
		})
	}
}

var overtakingChanges = []struct {
	name string
	run  func(r *overtakeRig)
}{
	{"truncation below the segment", func(r *overtakeRig) { r.truncate(2) }},
	{"truncation in the segment", func(r *overtakeRig) { r.truncate(overtakeSecond + 2) }},
	{"truncation after the segment", func(r *overtakeRig) { r.truncate(2*overtakeSecond + 4) }},
	{"reset", func(r *overtakeRig) {
		r.must(r.step.onLog(r.Context(), r.id, func(j *job, l *Log) error { return l.reset(j, Reset{Offset: 1000}) }))
		clear(r.values)
	}},
	{"compaction", (*overtakeRig).compact},
	{"patch in place", func(r *overtakeRig) {
		r.corrupt(overtakeDamaged)
		r.detect(overtakeDamaged)
		r.expectAnswerable(r.repair())
	}},
	{"patch by rewrite", (*overtakeRig).discardAndPatch},
	{"deletion of segments", func(r *overtakeRig) { r.deleteBelow(2 * overtakeSecond) }},
	{"deletion of the log", func(r *overtakeRig) {
		r.must(r.step.Delete(r.Context(), r.id))
		clear(r.values)
		r.id[1]++
		r.open()
	}},
	{"move to another shard", (*overtakeRig).moveToShard},
	{"move to another disk", (*overtakeRig).moveToDisk},
}

func (r *overtakeRig) truncate(offset int64) {
	err := r.step.Truncate(r.Context(), r.id, offset)
	if errors.Is(err, ErrOffsetOutOfRange) && offset < r.deletedBelow {
		return
	}
	r.must(err)
	maps.DeleteFunc(r.values, func(at int64, _ string) bool { return at >= offset })
}

func (r *overtakeRig) compact() {
	l := r.log
	l.config.Compact = true
	l.shard.cleaner.next()
	r.await(func() bool { return !l.held(holdRewrite) })
}

func (r *overtakeRig) discardAndPatch() {
	r.damaged = true
	r.expectAnswerable(r.step.Discard(r.Context(), r.id, OffsetRange{overtakeDamaged, overtakeDamaged + 1}))
	r.expectAnswerable(r.repair())
}

func (r *overtakeRig) deleteBelow(offset int64) {
	l := r.log
	r.deletedBelow = max(r.deletedBelow, offset)
	r.expectAnswerable(r.step.AdvanceStart(r.Context(), r.id, offset))
	r.await(func() bool { return !l.held(holdRetention) && !l.held(holdRecycle) })
}

func (r *overtakeRig) moveToShard() {
	other := 1 - r.log.shard.number%2
	if err := r.step.Move(r.Context(), r.id, other); !errors.Is(err, errOtherDisk) {
		r.expectAnswerable(err)
	}
}

func (r *overtakeRig) moveToDisk() {
	l := r.log
	r.must(r.step.MoveToDisk(r.id, 1))
	r.await(func() bool { return len(r.step.mover.running) == 0 })
	if !l.closed() && l.Disk() != 1 {
		r.Fatal("the log has not moved")
	}
}

// The offsets and positions of a range from before the restart mean nothing once a truncation has removed it. Here a new batch
// begins where the range ended, and none where it began.
func TestRememberedRangeDoesNotOutliveATruncation(t *testing.T) {
	r := newOvertakeStart(t).reopen(t)
	r.overtake(overtakenJob{prepare: (*overtakeRig).quarantine, run: (*overtakeRig).recheck}, 1, func() {
		r.patience = 0
		r.truncate(overtakeSecond)
		r.append(1, overtakeValueBytes+100)
		r.append(1, overtakeValueBytes-100)
		r.append(overtakeSecond+2, overtakeValueBytes)
		r.await(func() bool { return r.log.segments[1].Sealed })
	})
	r.verifyRecords()
}
