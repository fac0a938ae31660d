package engine

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// Rule 7 and scenario 16: a cut across segments, with the power going at any step
// of it and again at any step of the recovery, leaves the log whole or cut.
func TestCutIsFinishedFromAnyStep(t *testing.T) {
	const cutAt = 9 // in the first of several segments
	for step := 1; ; step += 2 {
		r, d := crashRig(t, LogConfig{SegmentBytes: 16 << 10}, nil)
		all := r.fill(30, 1000)
		d.CrashAt(d.Steps() + step)
		err := r.step.Truncate(context.Background(), r.id, cutAt)
		ended := err == nil
		if err != nil && !d.Crashed() {
			t.Fatal(err)
		}
		after := d.Crash(uint64(step))
		r.step.Abandon()
		for again := testenv.Volume(1+step%17, 1); ; again += testenv.Volume(17, 5) {
			d := after.Crash(uint64(again))
			d.CrashAt(again)
			r.on(d)
			if err := r.tryStart(); err == nil {
				err = r.tryOpen()
				if err != nil && !d.Crashed() {
					t.Fatalf("cut stopped at step %d, recovery at %d: %v", step, again, err)
				}
			}
			stopped := d.Crashed()
			left := d.Crash(uint64(again) + 1)
			if r.step != nil {
				r.step.Abandon()
			}
			r.checkCut(left, all, cutAt, ended)
			if !stopped {
				break
			}
		}
		if ended {
			return
		}
	}
}

// checkCut recovers from d and wants the log as it was or as it is after the cut.
func (r *rig) checkCut(d *crash.Disk, all []record.Batch, cutAt int64, mustBeCut bool) {
	r.Helper()
	r.on(d)
	r.start()
	r.open()
	if r.log.failed != nil {
		r.Fatal(r.log.failed)
	}
	got := r.readAll(0)
	cut := all[:cutAt/2] // batches of two records
	if len(got) == len(all) && !mustBeCut {
		r.expect(all, got)
	} else {
		r.expect(cut, got)
	}
	r.fill(1, 10)
	r.step.Abandon()
}

// Rule 10: what a log writes over has lower offsets than all that may come. Files that compaction has replaced have not any more when the log
// is cut below them: batches that were cut off would follow those that are new.
func TestACutLogIsNotJoinedToWhatCompactionReplaced(t *testing.T) {
	for _, held := range []bool{false, true} {
		t.Run(fmt.Sprintf("a reader holds the file %t", held), func(t *testing.T) {
			r, d := crashRig(t, compacted(), nil)
			key := len(keyed(t, "0="+strings.Repeat("v", 1000))) - 1000 // four batches fill a block
			for i := range 60 {
				r.produce(keyed(t, fmt.Sprintf("%d=%s", i%7, strings.Repeat("v", plan.BlockBytes/4-key))))
			}
			answer := Read{Parts: []ReadPart{{Log: r.log, BytesMax: 1}}, BytesMax: 1, Done: func(*Read) {}}
			if held {
				r.step.Read(&answer)
			}
			for r.metrics().SegmentsCleaned == 0 {
				r.pass(100 * time.Millisecond)
			}
			if err := r.step.Truncate(context.Background(), r.id, 0); err != nil {
				t.Fatal(err)
			}
			r.pass(2 * time.Second)
			answer.Release()
			for i := range uint64(2) { // a segment each
				r.produce(batchOf(i, 1, 7000, r.millis))
			}
			r.produce(batchOf(2, 2, plan.BlockBytes-record.HeaderBytes, r.millis)) // in the file of offset 0 the next block begins with offset 4
			all := r.readAll(0)
			r.again(d, 5)
			r.expect(all, r.readAll(0))
		})
	}
}

// Offsets come again after a cut, and with them the names of segments. A file that compaction has replaced, and that is to go in a while or when its
// reader has, must not take the new segment of that name with it.
func TestACutLogKeepsSegmentsWhoseNamesWereUsedBefore(t *testing.T) {
	for _, held := range []bool{false, true} {
		t.Run(fmt.Sprintf("a reader holds a file %t", held), func(t *testing.T) {
			config := compacted()
			config.FileDeleteMillis = time.Minute.Milliseconds()
			r, d := crashRig(t, config, nil)
			r.fillKeys(120, 7)
			answer := Read{Parts: []ReadPart{{Log: r.log, BytesMax: 1}}, BytesMax: 1, Done: func(*Read) {}}
			if held {
				d = r.again(d, 1) // nothing is read from memory
				answer.Parts[0].Log = r.log
				r.step.Read(&answer)
			}
			for r.metrics().SegmentsCleaned == 0 {
				r.pass(100 * time.Millisecond)
			}
			if err := r.step.Truncate(context.Background(), r.id, 0); err != nil {
				t.Fatal(err)
			}
			config.Compact = false
			if err := r.step.Configure(context.Background(), r.id, config); err != nil {
				t.Fatal(err)
			}
			r.fillKeys(120, 7)
			all := r.readAll(0)
			answer.Release()
			r.pass(2 * time.Minute)
			r.again(d, 5)
			r.expect(all, r.readAll(0))
		})
	}
}

// A batch that is damaged below a cut costs itself, and not all between it and the cut.
func TestACutLeavesWhatLiesBehindDamage(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		t.Run(fmt.Sprintf("a restart finishes it %t", stopped), func(t *testing.T) {
			r, d := crashRig(t, LogConfig{SegmentBytes: 64 << 10, IndexIntervalBytes: 512}, nil)
			all := r.fill(100, 1000)
			r.pass(time.Minute) // a journal is trimmed
			if err := d.Corrupt(r.path(segment.FileName(0, segment.LogSuffix)), 10_000, 1); err != nil {
				t.Fatal(err)
			}
			if stopped {
				d.AddFault(crash.Fault{Kind: disk.Write, Path: r.path(segment.FileName(0, segment.LogSuffix)), Err: syscall.EIO}) // log.meta says "cutting", and the segment is not cut
			}
			const cut = 80 // batches have two records
			if err := r.step.Truncate(context.Background(), r.id, cut); (err != nil) != stopped {
				t.Fatal(err)
			}
			r.again(d, 3)
			if r.log.failed != nil || r.log.next.offset != cut {
				t.Fatalf("the log ends at offset %d: %v", r.log.next.offset, r.log.failed)
			}
			r.expect(all[30:cut/2], r.readAll(60))
		})
	}
}
