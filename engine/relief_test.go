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
	"ringlog/test/kit/testenv"
)

// reliefRig has the logs large, with 3 MB, and filler, which takes the rest of the disk.
type reliefRig struct {
	*rig
	disk          *crash.Disk
	large, filler *Log
}

func newReliefRig(t *testing.T, shards int, kept, segmentBytes int64) reliefRig {
	r := reliefRig{rig: newRig(t), disk: crash.New(crash.Options{Seed: 7, BytesMax: 8<<20 + int64(shards)**journalBytes})}
	r.config = LogConfig{SegmentBytes: segmentBytes, Delete: true, RetentionMillis: -1, RetentionBytes: -1}
	r.tune = func(o *Options) { o.FreeBytesMin, o.Shards = kept, shards }
	r.on(r.disk)
	r.start()
	logs := r.openLogs(2)
	r.large, r.filler, r.log = logs[0], logs[1], logs[0]
	if differ := r.large.shard != r.filler.shard; differ != (shards > 1) {
		t.Fatalf("the logs are on different shards: %t", differ)
	}
	r.fill(30, 100<<10)
	return r
}

func (r reliefRig) tryAppend() error {
	r.log = r.filler
	p := r.submit(batchOf(1, 1, 100<<10, r.millis))
	if r.settle(); p.answered == 0 {
		return ErrNoSpace // for the name of its segment
	}
	return p.Appends[0].Err
}

func (r reliefRig) fillUp() {
	for range 2 { // the first shortage may free reserved space
		for r.tryAppend() == nil {
		}
		if r.pass(2500 * time.Millisecond); errors.Is(r.tryAppend(), ErrNoSpace) {
			return
		}
	}
	r.Fatal("the disk is not full")
}

// passSlowly is pass with steps as short as the pause between two files.
func (r reliefRig) passSlowly(d time.Duration) {
	for range d / removePauseMin {
		r.pass(removePauseMin)
	}
}

func (r reliefRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r reliefRig) has(part string) bool {
	return slices.ContainsFunc(r.disk.List(), func(name string) bool { return strings.Contains(name, part) })
}

func (r reliefRig) trimAll() {
	r.must(r.step.AdvanceStart(r.Context(), r.large.id, r.large.next.offset))
}

func TestFullDiskGetsSpaceBackAtOnce(t *testing.T) {
	const soon = 300 * time.Millisecond // of simulated time, and less than any poll
	for _, c := range []struct {
		name         string
		segmentBytes int64
		before, free func(reliefRig)
		within       time.Duration
	}{
		{"deletion", 512 << 10, nil, func(r reliefRig) { r.must(r.step.Delete(r.Context(), r.large.id)) }, soon},
		{"trim", 512 << 10, nil, reliefRig.trimAll, soon},
		{"trim of the active segment", 1 << 30, nil, reliefRig.trimAll, soon},
		{"trim of one segment, which could be a spare", 2 << 20, nil, func(r reliefRig) {
			r.must(r.step.AdvanceStart(r.Context(), r.large.id, r.large.active.BaseOffset))
		}, soon},
		{"trim below a stalled consumer", 2 << 20, func(r reliefRig) {
			for _, f := range r.large.segments {
				f.leases.Add(1)
			}
		}, reliefRig.trimAll, soon},
		{"shorter retention", 1 << 30, nil, func(r reliefRig) {
			r.config.RetentionMillis = 1
			r.must(r.step.Configure(r.Context(), r.large.id, r.config))
		}, 2*reliefInterval + soon},
		{"deletion without a block for the new name", 512 << 10, nil, func(r reliefRig) {
			r.disk.AddFault(crash.Fault{Kind: disk.Rename, Path: r.large.id.String(), Err: syscall.ENOSPC, Times: 1})
			r.must(r.step.Delete(r.Context(), r.large.id))
		}, soon},
	} {
		for _, v := range []struct {
			shards int
			kept   int64
		}{{2, 1 << 20}, {2, 0}, {1, 1 << 20}}[:testenv.Volume(2, 3)] {
			t.Run(fmt.Sprintf("%s, %d shards, minimum %d", c.name, v.shards, v.kept), func(t *testing.T) {
				r := newReliefRig(t, v.shards, v.kept, c.segmentBytes)
				if c.before != nil {
					c.before(r)
				}
				r.fillUp()
				files := slices.Clone(r.large.segments)
				c.free(r)
				r.pass(c.within)
				for range 12 {
					r.must(r.tryAppend())
					r.pass(removePauseMin) // once the shortage is over, removal pauses after each file
				}
				for _, f := range files { // shutdown would wait for the simulated clock
					f.leases.Store(0)
				}
				r.pass(leaseLook)
				r.close()
			})
		}
	}
}

func TestConcurrentTrimsShareTheReserve(t *testing.T) {
	const total = 4 << 20
	r, d := newRig(t), crash.New(crash.Options{Seed: 7, BytesMax: total + *journalBytes})
	r.on(d)
	r.start()
	logs := r.openLogs(6)
	for _, r.log = range logs {
		r.fill(1, 1000)
	}
	if err := d.WriteFile("others", make([]byte, total+*journalBytes-d.BytesUsed())); err != nil {
		t.Fatal(err)
	}
	for _, l := range logs {
		l.shard.start("trim", func(j *job) {
			if err := l.advanceStart(j, l.next.offset); err != nil {
				t.Error(err)
			}
		})
	}
	r.pass(time.Second)
	for _, l := range logs {
		if l.start != l.next.offset {
			t.Errorf("%s starts at %d", l.label, l.start)
		}
	}
	r.close()
}

func TestDeletionIsDelayedOnlyWhileThereIsRoom(t *testing.T) {
	for _, kept := range []int64{0, 1 << 20} {
		r := newReliefRig(t, 2, kept, 512<<10)
		r.must(r.step.Delete(t.Context(), r.large.id))
		if r.pass(5 * time.Second); !r.has(deletedSuffix + "/") {
			t.Fatal("file.delete.delay.ms was ignored on a disk with room")
		}
		for range 55 {
			err := r.tryAppend()
			if r.pass(300 * time.Millisecond); kept == 0 && err != nil { // without a minimum nothing announces the shortage
				err = r.tryAppend()
			}
			r.must(err)
		}
		r.close()
	}
}

func TestDeletionIsNotDelayedNearTheMinimum(t *testing.T) {
	r := newReliefRig(t, 1, 3<<20, 512<<10)
	r.must(r.step.Delete(t.Context(), r.large.id))
	if r.passSlowly(time.Second); r.has(r.large.id.String()+deletedSuffix+"/0") || r.step.Metrics().SpaceRefusals > 0 {
		t.Errorf("files are left, or the disk was full: %q", r.disk.List())
	}
	r.close()
}

func TestLogsDeletedAfterAShortageDoNotWait(t *testing.T) {
	r := newReliefRig(t, 1, 0, 512<<10)
	r.fillUp()
	for _, l := range []*Log{r.large, r.filler} {
		r.must(r.step.Delete(t.Context(), l.id))
		if r.passSlowly(3 * time.Second); r.has(deletedSuffix) {
			t.Fatalf("%s is still there", l.label)
		}
	}
	r.close()
}

func TestBusyLogKeepsASpareThatHelpsNoOther(t *testing.T) {
	r := newReliefRig(t, 1, 4<<20, 512<<10)
	r.must(r.disk.WriteFile("others", make([]byte, 3<<20)))
	r.pass(2 * time.Second)
	r.must(r.step.AdvanceStart(t.Context(), r.large.id, r.large.segments[1].BaseOffset))
	if r.pass(2 * time.Second); len(r.large.spares) != 1 {
		t.Error("the spare is gone")
	}
	if r.pass(reliefPeriod); len(r.large.spares) != 0 {
		t.Error("an idle log keeps its spare")
	}
	r.close()
}

func TestFilesAreRemovedWhileAnEarlierDeletionWaits(t *testing.T) {
	r := newReliefRig(t, 1, 1<<20, 512<<10)
	r.step.EnableStaging()
	r.fillUp()
	r.disk.AddFault(crash.Fault{Kind: disk.Write, Path: "*.checkpoint*", Err: syscall.ENOSPC})
	for _, l := range []*Log{r.filler, r.large} {
		r.must(r.step.Delete(t.Context(), l.id))
	}
	if r.passSlowly(time.Second); r.has(segment.LogSuffix) || !r.has(deletedSuffix) {
		t.Errorf("files are left: %q", r.disk.List())
	}
	r.disk.ClearFaults()
	if r.pass(3 * time.Second); r.has(deletedSuffix) {
		t.Errorf("directories are left: %q", r.disk.List())
	}
	r.close()
}

func TestDirectoryProvesTheLaterOfTwoDeletions(t *testing.T) {
	r := newReliefRig(t, 1, 3<<20, 512<<10)
	r.step.EnableStaging()
	s := r.large.shard
	r.disk.AddFault(crash.Fault{Kind: disk.Write, Path: "*.checkpoint*", Err: syscall.ENOSPC})
	s.relief.recentUntil = time.Hour
	r.must(r.step.Delete(t.Context(), r.large.id))
	r.passSlowly(time.Second)
	r.openLogs(1)
	r.must(r.step.Delete(t.Context(), r.large.id))
	if r.passSlowly(time.Second); len(s.checkpointer.emptied) != 2 {
		t.Fatalf("%d deletions wait for a checkpoint", len(s.checkpointer.emptied))
	}
	s.checkpointer.emptied[1].checkpoints += 3 // as if it came later
	needed := s.checkpointer.emptied[1].checkpoints + 2
	r.disk.ClearFaults()
	for r.now += 2 * removeLook; r.has(deletedSuffix); r.now += time.Millisecond {
		r.must(r.step.Turn())
	}
	if written := s.counters.checkpoints.Load(); written < needed {
		t.Errorf("the directory is gone after %d of %d checkpoints", written, needed)
	}
	r.close()
}
