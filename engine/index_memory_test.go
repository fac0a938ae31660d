package engine

import (
	"errors"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
)

// countingRig starts an engine on a simulated disk, and counts the bytes that it reads.
func countingRig(t *testing.T, config LogConfig, indexBytes int64) (*cacheRig, *crash.Disk) {
	r, d := &cacheRig{rig: newRig(t), written: map[*Log][]record.Batch{}}, crash.New(crash.Options{Seed: 1})
	r.config = config
	r.on(d)
	r.tune = func(o *Options) {
		o.IndexBytes, o.JournalBytes = indexBytes, 0
		o.OpenDisk = func() (disk.Disk, error) {
			d, err := r.opened()
			return readCountingDisk{d, &r.deviceBytes}, err
		}
	}
	r.start()
	return r, d
}

// fillInGroups appends groups of 100 batches, each with one record that has its offset as its timestamp.
func (r *rig) fillInGroups(groups, size int) (all []record.Batch) {
	for range groups {
		for i := range int64(100) {
			offset := r.log.next.offset + i
			all = append(all, batchOf(uint64(offset), 1, size, offset))
		}
		r.submit(all[len(all)-100:]...)
		r.settle()
		r.pass(time.Millisecond)
	}
	return all
}

func (r *rig) expectIndexBytes(limit int64) {
	r.Helper()
	var held int64
	for l := range r.step.shards[0].logs.all {
		for _, f := range l.segments {
			if f.index != nil {
				held += f.index.MemoryBytes()
			}
		}
	}
	if counted := r.step.Metrics().IndexBytes; counted != held || held > limit {
		r.Fatalf("the indexes take %d bytes, %d are counted, and the limit is %d", held, counted, limit)
	}
}

func TestIndexesStayWithinTheirMemory(t *testing.T) {
	const limit = 32 << 10
	for _, segmentBytes := range []int64{1 << 30, 40 << 10} {
		r, d := countingRig(t, LogConfig{IndexIntervalBytes: 1, SegmentBytes: segmentBytes}, limit)
		var want []record.Batch
		for _, r.log = range r.openLogs(4) {
			want = r.fillInGroups(40, 40)
			r.expectIndexBytes(limit)
		}
		r.on(d.Crash(1))
		r.step.Abandon()
		r.start()
		logs := r.openLogs(4)
		r.pass(time.Second)
		r.expectIndexBytes(limit)
		for _, r.log = range logs {
			for offset := int64(len(want) - 1); offset >= 0; offset -= 397 {
				got, _ := r.read(offset, 1)
				r.expect(want[offset:offset+1], got)
				if hint, ok, err := r.step.TimeHint(t.Context(), r.log.id, offset); !ok || hint > offset || hint < offset-400 {
					t.Fatalf("the search for timestamp %d begins at %d: %v", offset, hint, err)
				}
			}
			r.expectIndexBytes(limit)
			if err := errors.Join(r.step.Truncate(t.Context(), r.log.id, 1234), r.step.Delete(t.Context(), r.log.id)); err != nil {
				t.Fatal(err)
			}
		}
		r.expectIndexBytes(0)
		r.close()
	}
}

func TestThinnedIndexCostsFewExtraReads(t *testing.T) {
	r, _ := countingRig(t, LogConfig{}, 1)
	r.all = r.openLogs(16)
	for _, r.log = range r.all {
		r.written[r.log] = r.fillInGroups(5, 4000)
	}
	for r.log.shard.tail.evict() {
	}
	r.pass(2 * time.Second)
	r.log = r.all[0]
	if position, _ := r.log.active.index.Find(120); position != 0 {
		t.Fatalf("the index has an entry at %d", position)
	}
	before := r.deviceBytes
	got, _ := r.read(120, 1)
	if r.expect(r.written[r.log][120:121], got); r.deviceBytes-before > spacingMax+2*disk.BlockBytes {
		t.Errorf("a seek read %d bytes", r.deviceBytes-before)
	}
	for _, partBytes := range []int{1 << 20, 50_000} {
		if got := r.catchUp(laggard{fetchBytes: 4 << 20, partBytes: partBytes, order: servedLast}, 1); got > 1.3 {
			t.Errorf("fetches of %d bytes: %.2f device bytes per byte", partBytes, got)
		}
	}
	r.close()
}

func TestThinningKeepsTheEntryAfterCorruption(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		r, d := countingRig(t, LogConfig{IndexIntervalBytes: 1}, 0)
		r.open()
		want := r.fillInGroups(3, 1000)
		d = r.rest(d)
		if err := d.Corrupt(r.path(segment.FileName(0, segment.LogSuffix)), int64(50*len(want[0]))+200, 0x10); err != nil {
			t.Fatal(err)
		}
		if _, err := r.read(50, 1); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("the corrupt batch: %v", err)
		}
		if deleted {
			if err := r.step.AdvanceStart(t.Context(), r.id, 55); err != nil {
				t.Fatal(err)
			}
		}
		if !r.log.shard.indexes.thin(r.log.active, spacingMax, 1) {
			t.Fatal("the index was not thinned")
		}
		r.expect(want[60:], r.readAll(60))
		r.close()
	}
}
