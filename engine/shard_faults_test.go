package engine

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
)

// readOnlyDisk fails to open files for writing, once it is told to.
type readOnlyDisk struct {
	disk.Disk
	crash    *crash.Disk
	readOnly *bool
}

func (d readOnlyDisk) Submit(op *disk.Operation) {
	if *d.readOnly && op.Kind == disk.Open && op.Flags&disk.ReadOnly == 0 {
		d.crash.AddFault(crash.Fault{Kind: disk.Open, Path: op.Path, Err: syscall.EROFS, Times: 1})
	}
	d.Disk.Submit(op)
}

func TestClosedSegmentIsReadOnAReadOnlyFileSystem(t *testing.T) {
	r, d, readOnly := newRig(t), crash.New(crash.Options{Seed: 1}), false
	r.opened = func() (disk.Disk, error) { return readOnlyDisk{d.Sibling(), d, &readOnly}, nil }
	r.tune = func(o *Options) { o.Shards = 2 }
	r.start()
	r.log = r.openLogs(1)[0]
	r.appendTo(1, 200, r.log)
	r.move(r.log, 1) // closes its files
	readOnly = true
	if got, err := r.read(0, 1<<20); len(got) != 1 || err != nil {
		t.Fatalf("read %d batches: %v", len(got), err)
	}
	if err := r.log.Failure(); !errors.Is(err, syscall.EROFS) {
		t.Errorf("appends are rejected with %v", err)
	}
}

// The console's scan takes an empty response for an error.
func TestReadWithAWaitFollowsItsLogIfThereAreRecords(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 1)
	l := r.open[0]
	r.appendTo(1, 200, l)
	r.move(l, 1) // its records are cold from now on
	for turns, arrived := 0, false; !arrived; turns++ {
		arrived = r.beginMove(l, 1-l.shard.number, turns)
		read, done := joint(r.open, 1, time.Hour)
		r.step.Read(read)
		if r.settle(); *done != 1 || read.Parts[0].Bytes == 0 {
			t.Fatalf("after %d turns: %d responses with %d bytes: %v", turns, *done, read.Parts[0].Bytes, read.Parts[0].Err)
		}
		read.Release()
	}
}

func TestHeldReadReturnsToALogThatStays(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 1)
	l, to := r.open[0], r.step.shards[1]
	r.appendTo(1, 200, l)
	m := &moving{log: l, to: to}
	r.step.redirect(m, l.shard, &call{run: func(*job) error { return nil }, ended: make(chan struct{})})
	read, done := joint(r.open, 0, 0)
	r.step.Read(read)
	r.settle()
	l.shard.keepLog(m, ErrPoisoned)
	if r.settle(); *done != 1 || read.Parts[0].Bytes == 0 {
		t.Fatalf("%d responses with %d bytes: %v", *done, read.Parts[0].Bytes, read.Parts[0].Err)
	}
	read.Release()
}

func TestShardWithOnlyPoisonedLogsGetsNoNewOnes(t *testing.T) {
	for name, poison := range map[string]func(*Log){
		"log":   func(l *Log) { l.fail(syscall.EIO) },
		"shard": func(l *Log) { l.shard.failLogs(syscall.EIO) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newLoadRig(t, PlaceByLoad, 1)
			r.move(r.open[0], 1)
			poison(r.open[0])
			r.settle()
			for n := 1; n <= 2; n++ {
				if l, err := r.step.Create(t.Context(), LogSpec{ID: numbered(n), Replica: new(aloneReplica)}); err != nil || l.Shard() != 0 {
					t.Fatalf("new log %d is not on the first shard: %v", n, err)
				}
			}
		})
	}
}

func TestLoadSpreadsPastAPoisonedShard(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 4)
	r.step.shards[1].failLogs(syscall.EIO)
	r.spread(4)
}

func TestLargerFirstJournalLeavesTheFreeSpaceMinimum(t *testing.T) {
	r := newRig(t)
	d, first := crash.New(crash.Options{Seed: 1, BytesMax: budgetDiskBytes}), int64(0)
	r.opened = func() (disk.Disk, error) { return d.Sibling(), nil }
	r.tune = func(o *Options) {
		o.Shards, o.Placement, o.JournalBytes, o.FirstJournalBytes, o.FreeBytesMin = 2, PlaceByLoad, JournalBytesMin, first, 2<<20
	}
	r.start()
	first = 2 << 20
	for _, c := range []struct{ free, want int64 }{{3 << 20, JournalBytesMin}, {5 << 20, first}, {3 << 20, first}} {
		r.leaveFree(d, c.free)
		d = d.Crash(1)
		r.step.Abandon()
		r.start()
		if size := r.step.shards[0].journal.size; size != c.want {
			t.Fatalf("with %d bytes free the journal has %d bytes, want %d", c.free, size, c.want)
		}
	}
}

// The records are only in the journals of their old shards.
func TestPowerCutWhileStartupGathersLogs(t *testing.T) {
	for _, shards := range []int{2, 4} {
		for step, cut := 1, true; cut; step += 5 {
			r := newLoadRig(t, PlaceEvenly, 0)
			r.shards = 3
			r.cutPower()
			r.open = r.openLogs(3)
			r.appendTo(1, 200, r.open...)
			r.placement, r.shards, r.disk = PlaceByLoad, shards, r.disk.Crash(uint64(step))
			r.step.Abandon()
			r.disk.CrashAt(r.disk.Steps() + step)
			if cut = r.tryStart() != nil; !cut && step == 1 {
				t.Fatal("the power was not cut")
			}
			r.cutPower()
			r.expectInUse(1)
			if slices.ContainsFunc(r.open, func(l *Log) bool { return l.Frontiers().Durable != 1 || l.Failure() != nil }) {
				t.Fatalf("%d shards, cut at step %d: a log has lost its record or is poisoned", shards, step)
			}
			r.step.Abandon()
		}
	}
}

func TestShardDoesNotSubmitFramesItselfAfterOneThatHangs(t *testing.T) {
	r, w := policyRig(t, LogConfig{})
	r.log.shard.queue.policy.Calibrate(100 * time.Microsecond)
	r.pass(time.Second)
	w.Disk.(*crash.Disk).AddFault(crash.Fault{Kind: disk.Write, Path: segment.JournalName(0) + "*", Effect: crash.Hang})
	for _, want := range []disk.Flags{disk.Durable | disk.MayBlock, disk.Durable} {
		r.submit(batchOf(1, 1, 100, r.millis))
		r.turn()
		if got := r.log.shard.journal.last.ops[0].op.Flags; got != want {
			t.Errorf("a frame has the flags %#x, want %#x", got, want)
		}
		r.now += 2 * time.Millisecond
	}
}
