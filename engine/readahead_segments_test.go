package engine

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
)

const newManifests = "*/" + segment.ManifestNewName

// consume reads the offsets [from, to) in fetches of bytesMax, and fails if one is skipped or repeated.
func (r *rig) consume(from, to int64, bytesMax int) {
	r.Helper()
	for from < to {
		got, err := r.read(from, bytesMax)
		if err != nil || len(got) == 0 {
			r.Fatalf("read at %d: %d batches, %v", from, len(got), err)
		}
		for _, b := range got {
			if b.BaseOffset() > from || b.LastOffset() < from {
				r.Fatalf("read at %d: got offsets %d to %d", from, b.BaseOffset(), b.LastOffset())
			}
			from = b.LastOffset() + 1
		}
		for range 20 { // read ahead; a hung disk is never idle
			if err := r.step.Turn(); err != nil {
				r.Fatal(err)
			}
		}
	}
}

func TestReadAheadSkipsNothingWhenRetentionRollsBack(t *testing.T) {
	r, d, all := restedRig(t, 70, nil)
	l, q := r.log, &r.log.shard.reads.cold
	_, _ = r.read(0, 1<<20)      // caches the first segment
	q.streams.loading += 1 << 30 // read-ahead waits for the device
	r.consume(0, all[2].BaseOffset(), 1)
	d.AddFault(crash.Fault{Kind: disk.Write, Path: newManifests, Err: syscall.EIO})
	var err error
	l.shard.start("retention", func(j *job) {
		q.streams.loading -= 1 << 30
		err = l.deleteSegments(j, 2, l.segments[2].BaseOffset)
	})
	if r.settle(); err == nil {
		t.Fatal("the manifest was written")
	}
	r.consume(all[2].BaseOffset(), l.next.offset, 3000)
}

func TestReadAheadRepeatsNothingDuringASwap(t *testing.T) {
	for _, consumed := range []int64{1, 2} { // without and with slots
		t.Run(fmt.Sprint(consumed), func(t *testing.T) {
			r, d := crashRig(t, compacted(), nil)
			r.fillKeys(100, 90)
			r.evictAll()
			l := r.log
			l.config.SegmentBytes = 1 << 20 // compaction merges the segments
			maySwap := false
			l.shard.start("hold the swap", func(j *job) {
				l.hold(holdJob)
				defer l.release(holdJob)
				if l.metaLock.lock(j) == nil {
					_ = j.until(func() bool { return maySwap })
					l.metaLock.unlock(l.shard)
				}
			})
			r.pass(2*defaultCleanInterval + time.Second)
			r.consume(0, 1, 1)
			l.shard.reads.cold.streams.loading += 1 << 30 // read-ahead waits for the device
			r.consume(1, consumed, 1)
			before := len(l.segments)
			hang := d.AddFault(crash.Fault{Kind: disk.Write, Path: newManifests, Effect: crash.Hang})
			maySwap = true
			for i := 0; hang.Fired() == 0 && i < 1000; i++ {
				if err := r.step.Turn(); err != nil {
					t.Fatal(err)
				}
			}
			if hang.Fired() == 0 || len(l.segments) > before-2 {
				t.Fatalf("no swap is in progress: %d of %d segments", len(l.segments), before)
			}
			l.shard.reads.cold.streams.loading -= 1 << 30
			r.consume(consumed, l.next.offset, 3000)
		})
	}
}
