package engine

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
)

type durableWatched struct{ *watched }

func (durableWatched) DurableWrites() bool { return true }

// policyRig has a journal and one batch, on a watched disk with durable writes.
func policyRig(t *testing.T, config LogConfig) (*rig, *watched) {
	r := newRig(t)
	w := r.watch()
	r.opened = func() (disk.Disk, error) { return durableWatched{w}, nil }
	r.config, r.tune = config, func(o *Options) { o.JournalBytes, o.TrimFilesMax = 8<<20, 1 }
	r.start()
	r.open()
	r.fill(1, 100)
	clear(w.asked)
	return r, w
}

func TestSmallFrameIsCommittedByOneWrite(t *testing.T) {
	for size, flushes := range map[int]int{100: 0, scheduler.DurableWriteMax: 1} {
		r, w := policyRig(t, LogConfig{})
		r.fill(1, size)
		if f := r.log.Frontiers(); f.Durable != f.Next || w.asked[asked{disk.Flush, ".journal"}] != flushes {
			t.Errorf("%d bytes: operations %v, offsets %+v", size, w.asked, f)
		}
	}
}

func TestLargeFrameIsCommittedByItsWritesOnAQuickDevice(t *testing.T) {
	r, w := policyRig(t, LogConfig{})
	r.fill(2, 4<<20) // preallocates
	r.log.shard.queue.policy.Calibrate(100 * time.Microsecond)
	r.pass(time.Second)
	all := r.readAll(0)
	clear(w.asked)
	all = append(all, r.fill(1, plan.PieceBytes*3/2)...)
	if w.asked[asked{disk.Write, ".journal"}] != 2 || w.asked[asked{disk.Flush, ".journal"}] != 0 {
		t.Errorf("want two pieces and no fsync: %v", w.asked)
	}
	r.again(w.Disk.(*crash.Disk), 1)
	r.expect(all, r.readAll(0))
}

func TestDurableWriteDoesNotCoverEarlierFrames(t *testing.T) {
	r, w := policyRig(t, LogConfig{FlushMessages: 3})
	r.fill(1, 100)
	if f := r.log.Frontiers(); f.Durable != f.Next || w.asked[asked{disk.Flush, ".journal"}] == 0 {
		t.Errorf("operations %v, offsets %+v", w.asked, f)
	}
}

func TestFailedDurableWritePoisonsTheShard(t *testing.T) {
	r, w := policyRig(t, LogConfig{})
	w.Disk.(*crash.Disk).AddFault(crash.Fault{Kind: disk.Write, Err: syscall.EIO, Times: 1})
	p := r.submit(batchOf(1, 1, 100, r.millis))
	r.settle()
	if err := p.Appends[0].Err; !errors.Is(err, ErrPoisoned) || r.log.shard.err == nil {
		t.Errorf("append: %v, shard: %v", err, r.log.shard.err)
	}
}

func TestDirectGroupTakesOneFsync(t *testing.T) {
	r, w := policyRig(t, LogConfig{})
	r.fill(2, 4<<20) // preallocates
	clear(w.asked)
	for range 10 {
		for range 3 {
			r.submit(batchOf(1, 1, plan.FrameBytesMax/6, r.millis))
		}
		r.settle()
	}
	if f := r.log.Frontiers(); f.Durable != f.Next || w.asked[asked{disk.Flush, segment.LogSuffix}] != 10 {
		t.Errorf("operations %v, offsets %+v", w.asked, f)
	}
}

func TestBusyRelaxedLogIsFsyncedInTheBackground(t *testing.T) {
	r, w := policyRig(t, LogConfig{FlushMessages: 1 << 40})
	r.fill(40, relaxedFlushBytes/16)
	if got := w.asked[asked{disk.Flush, segment.LogSuffix}]; got != 2 {
		t.Errorf("%d fsyncs, want 2", got)
	}
}

func TestTrimOfFewFilesAvoidsSyncfs(t *testing.T) {
	r, w := policyRig(t, LogConfig{})
	r.pass(plan.TrimAge + time.Second)
	if used := r.log.shard.journal.used(); used != 0 ||
		w.asked[asked{disk.SyncFilesystem, segment.LogSuffix}] != 0 || w.asked[asked{disk.Flush, segment.LogSuffix}] != 1 {
		t.Errorf("%d journal bytes used after %v", used, w.asked)
	}
}

func TestLargeFileIsFreedInStepsUnlessLinked(t *testing.T) {
	for linked, want := range map[bool][]int64{false: {2 * removeStep, removeStep}, true: {3 * removeStep}} {
		r := newRig(t)
		r.start()
		r.open()
		path := filepath.Join(r.root, "expired")
		file, err := os.Create(path)
		if err = errors.Join(err, file.Truncate(3*removeStep)); err == nil && linked {
			err = os.Link(path, path+".backup")
		}
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		r.log.shard.checkpointer.removeFile(r.log, "expired", 3*removeStep, 0)
		var sizes []int64
		for range 4 {
			r.pass(100 * time.Millisecond)
			info, err := file.Stat()
			if err != nil {
				t.Fatal(err)
			}
			sizes = slices.Compact(append(sizes, info.Size()))
		}
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) || !slices.Equal(sizes, want) {
			t.Errorf("linked %v: sizes %v, want %v; stat: %v", linked, sizes, want, err)
		}
		r.close()
	}
}

func TestWriteBackKeepsUpWhileTheJournalIsNearlyEmpty(t *testing.T) {
	r, _ := policyRig(t, LogConfig{})
	for range 20 {
		r.fill(1, 32<<10)
		r.pass(2 * time.Millisecond)
		if backlog := r.log.next.total - r.log.writes.submitted.total; backlog > plan.PieceBytes {
			t.Fatalf("%d bytes are not written back, with %d in the journal", backlog, r.log.shard.journal.used())
		}
	}
}
