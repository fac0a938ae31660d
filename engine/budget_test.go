package engine

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
)

const (
	budgetDiskBytes = 24 << 20
	budgetFreeMin   = 1 << 20
	// untilSwept is how long an idle log keeps its space.
	untilSwept = plan.IdleAfter + 6*time.Second
)

// budgetRig returns logs on two shards of a small disk, and the room that it has for records.
func budgetRig(t *testing.T, count int, freeMin int64) (r *rig, d *crash.Disk, logs []*Log, room int64) {
	r, d = newRig(t), crash.New(crash.Options{Seed: 7, BytesMax: budgetDiskBytes})
	r.tune = func(o *Options) { o.FreeBytesMin, o.Shards, o.JournalBytes = freeMin, 2, 0 }
	r.on(d)
	r.start()
	logs = r.openLogs(count)
	r.settle()
	return r, d, logs, budgetDiskBytes - d.BytesUsed() - freeMin
}

// appendUntilRejected appends to the logs in turn.
func (r *rig) appendUntilRejected(logs ...*Log) {
	for i := 0; ; i++ {
		r.log = logs[i%len(logs)]
		p := r.submit(batchOf(1, 1, 60<<10, r.millis))
		if r.pass(time.Millisecond); errors.Is(p.Appends[0].Err, ErrNoSpace) {
			return
		} else if p.answered == 0 || p.Appends[0].Err != nil {
			r.Fatalf("%d responses, error %v", p.answered, p.Appends[0].Err)
		}
	}
}

func (r *rig) expectFilled(logs []*Log, room int64) {
	r.Helper()
	var stored int64
	for _, l := range logs {
		stored += l.Usage().StoredBytes
	}
	if stored < room*9/10 {
		r.Errorf("an append was rejected at %d of %d bytes", stored, room)
	}
}

// reserveTo extends the active segment, as a burst of appends does.
func (r *rig) reserveTo(l *Log, bytes int64) {
	l.shard.start("extend", func(j *job) {
		if err := extend(j, l.active, bytes); err != nil {
			r.Error(err)
		}
	})
	r.settle()
}

func TestStepsShrinkAsTheDiskFills(t *testing.T) {
	r, d, logs, room := budgetRig(t, 16, budgetFreeMin)
	d.AddFault(crash.Fault{Kind: disk.Shrink, Err: syscall.EMLINK})
	r.appendUntilRejected(logs...)
	r.expectFilled(logs, room)
	r.close()
}

func TestSpaceOfAnotherShardAndRunIsRecalled(t *testing.T) {
	for _, freeMin := range []int64{0, budgetFreeMin} {
		r, d, logs, room := budgetRig(t, 2, freeMin)
		r.log = logs[0]
		r.reserveTo(r.log, 21<<20)
		want := r.fill(3, 50<<10)
		r.close()
		r.on(d.Crash(1))
		r.start()
		if logs = r.openLogs(2); logs[0].shard == logs[1].shard || logs[0].active.prepared != 21<<20 {
			t.Fatal("no other shard holds the space")
		}
		r.log = logs[1]
		r.fill(1, 3<<20) // before any sweep
		r.appendUntilRejected(logs[1])
		r.expectFilled(logs, room)
		r.log = logs[0]
		r.expect(want, r.readAll(0))
		r.close()
	}
}

func TestRecallDoesNotWaitForAHungShard(t *testing.T) {
	r, d, logs, _ := budgetRig(t, 2, budgetFreeMin)
	r.reserveTo(logs[0], 22<<20)
	d.AddFault(crash.Fault{Kind: disk.Shrink, Effect: crash.Hang})
	r.log = logs[1]
	p := r.submit(batchOf(1, 1, 3<<20, r.millis))
	r.turnFor(recallTimeout + time.Second)
	if !errors.Is(p.Appends[0].Err, ErrNoSpace) {
		t.Errorf("%d responses, error %v", p.answered, p.Appends[0].Err)
	}
	d.ClearFaults()
	r.close()
}

// turnFor is pass for a disk on which an operation hangs.
func (r *rig) turnFor(d time.Duration) {
	for end := r.now + d; r.now < end; r.now += 10 * time.Millisecond {
		if err := r.step.Turn(); err != nil {
			r.Fatal(err)
		}
	}
}

func TestOnlyIdleLogsGiveBackSpaceOnARoomyDisk(t *testing.T) {
	r, d, logs, _ := budgetRig(t, 2, budgetFreeMin)
	r.reserveTo(logs[0], 2<<20)
	r.reserveTo(logs[1], 6<<20)
	used := d.BytesUsed()
	r.log = logs[0]
	for range untilSwept / time.Second {
		r.fill(1, 100)
		r.pass(time.Second)
	}
	want := 2<<20 - plan.RoundUp(r.log.next.position) + plan.PrepareStepMin
	if got := r.step.Disks()[0].ReservedBytes; got != want || used-d.BytesUsed() < 5<<20 {
		t.Errorf("%d bytes are reserved, want %d; %d were freed", got, want, used-d.BytesUsed())
	}
	r.close()
}

func TestAppendDuringGiveBackSurvives(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	want := r.fill(2, 1000)
	r.reserveTo(r.log, 2<<20)
	hang := d.AddFault(crash.Fault{Kind: disk.Shrink, Effect: crash.Hang})
	r.turnFor(untilSwept)
	want = append(want, batchOf(1, 1, 1000, r.millis), batchOf(2, 1, 600<<10, r.millis))
	below, beyond := r.submit(want[2]), r.submit(want[3])
	if r.turnFor(2 * time.Second); hang.Fired() != 1 || below.answered != 1 || beyond.answered != 0 {
		t.Fatalf("%d truncations; responses: %d below the new end, %d beyond it", hang.Fired(), below.answered, beyond.answered)
	}
	d.ClearFaults()
	r.pass(time.Second)
	r.again(d, 1)
	r.expect(want, r.readAll(0))
	r.close()
}

func TestAcceptedBatchesKeepTheirSpace(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	r.reserveTo(r.log, 2<<20)
	d.AddFault(crash.Fault{Kind: disk.Write, Path: "*/*.log", Effect: crash.Hang})
	r.submit(batchOf(1, 1, 600<<10, r.millis))
	r.turnFor(untilSwept)
	if got, want := r.log.active.prepared, plan.RoundUp(r.log.next.position)+plan.PrepareStepMin; got != want {
		t.Errorf("the segment has %d bytes, want %d", got, want)
	}
	d.ClearFaults()
	r.close()
}

func TestRecycledSegmentGivesBackSpaceAndGrowsAgain(t *testing.T) {
	r, d := crashRig(t, LogConfig{SegmentBytes: 1 << 20, Delete: true, RetentionMillis: -1, RetentionBytes: 1}, nil)
	for !r.log.active.recycled {
		r.fill(1, 100<<10)
	}
	if r.pass(untilSwept); r.log.active.unusedBytes() != plan.PrepareStepMin {
		t.Fatalf("%d bytes are unused", r.log.active.unusedBytes())
	}
	from := r.log.next.offset
	want := r.fill(6, 100<<10)
	if r.pass(6 * time.Second); r.log.active.limit != noLimit {
		t.Error("each step waits for a checkpoint")
	}
	r.again(d, 1)
	r.expect(want, r.readAll(from))
	r.close()
}

func TestDamagedSegmentKeepsItsSize(t *testing.T) {
	r, _ := crashRig(t, LogConfig{}, nil)
	r.reserveTo(r.log, 2<<20)
	r.log.corruptRanges = []corruptRange{{file: r.log.active}}
	if files := r.log.shard.excessFiles(plan.Budget{Short: true}); len(files) > 0 {
		t.Error("it would be truncated")
	}
	r.log.corruptRanges = nil
	r.close()
}

func TestSegmentThatWasPutBackHasNoUnusedSpace(t *testing.T) {
	f := segmentFile{prepared: 2 << 20}
	if f.NextOffset = 10; f.unusedBytes() != 0 {
		t.Error("its records count as reserved space")
	}
}

func TestHardLinkedSegmentKeepsItsReservation(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	r.reserveTo(r.log, 2<<20)
	linked := d.AddFault(crash.Fault{Kind: disk.Shrink, Err: syscall.EMLINK})
	if r.turnFor(untilSwept + 20*time.Second); r.log.active.prepared != 2<<20 || linked.Fired() != 1 {
		t.Errorf("%d bytes are reserved after %d attempts", r.log.active.prepared, linked.Fired())
	}
	r.close()
}
