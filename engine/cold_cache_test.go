package engine

import (
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/record"
)

const cacheBatchBytes = 60_000

// coldHeld empties the cold cache and returns the cold memory that is still in use.
func (r *rig) coldHeld() int64 {
	r.log.shard.evictBytes(coldKind, r.cold.LimitBytes())
	return r.cold.InUseBytes()
}

// cacheRig has eight logs and counts what is read from the device.
type cacheRig struct {
	*rig
	all         []*Log
	written     map[*Log][]record.Batch
	deviceBytes int
}

type readCountingDisk struct {
	disk.Disk
	bytes *int
}

func (d readCountingDisk) Submit(op *disk.Operation) {
	if op.Kind == disk.Read {
		*d.bytes += len(op.Buffer)
	}
	d.Disk.Submit(op)
}

func withCacheRigs(t *testing.T, test func(r *cacheRig)) {
	for _, shards := range []int{1, 8} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			r := &cacheRig{rig: newRig(t), written: map[*Log][]record.Batch{}}
			r.config = LogConfig{SegmentBytes: 4 << 20}
			r.on(crash.New(crash.Options{Seed: 1}))
			r.tune = func(o *Options) {
				o.Shards, o.JournalBytes = shards, 0
				o.OpenDisk = func() (disk.Disk, error) {
					d, err := r.opened()
					return readCountingDisk{d, &r.deviceBytes}, err
				}
			}
			r.start()
			r.all = r.openLogs(8)
			test(r)
			r.close()
			if err := errors.Join(r.tail.Close(), r.cold.Close()); err != nil {
				t.Error(err)
			}
		})
	}
}

func (r *cacheRig) write(l *Log, bytes int) {
	r.log = l
	r.written[l] = r.fill(bytes/cacheBatchBytes, cacheBatchBytes)
	r.pass(time.Second)
}

// history writes batches that are only on disk.
func (r *cacheRig) history(l *Log, bytes int) {
	for r.write(l, bytes); l.shard.tail.evict(); {
	}
}

// replay reads a log with one concurrent consumer for each fetch size, and returns the bytes read from the device.
func (r *cacheRig) replay(l *Log, fetchSizes ...int) int {
	before, finished := r.deviceBytes, 0
	var fetch func(rest []record.Batch, size int)
	fetch = func(rest []record.Batch, size int) {
		if len(rest) == 0 {
			finished++
			return
		}
		r.step.Read(&Read{Parts: []ReadPart{{Log: l, Offset: rest[0].BaseOffset(), BytesMax: size}}, BytesMax: size, Done: func(read *Read) {
			got := copyBatches(r.rig, &read.Parts[0])
			read.Release()
			r.expect(rest[:max(len(got), 1)], got)
			fetch(rest[len(got):], size)
		}})
	}
	for _, size := range fetchSizes {
		fetch(r.written[l], size)
	}
	if r.settle(); finished != len(fetchSizes) {
		r.Fatalf("%d of %d consumers have finished", finished, len(fetchSizes))
	}
	r.pass(time.Second)
	return r.deviceBytes - before
}

func TestReplaysShareDiskReads(t *testing.T) {
	const bytes = 5 << 20
	withCacheRigs(t, func(r *cacheRig) {
		for i, sizes := range [][]int{{1 << 20, 1 << 20, 1 << 20, 1 << 20}, {1, 300_000, 1 << 20, 4 << 20}} {
			r.history(r.all[i], bytes)
			if read := r.replay(r.all[i], sizes...); read > bytes*11/10 {
				r.Errorf("four concurrent consumers read %d bytes from the device for %d", read, bytes)
			}
		}
		r.pass(2 * streamIdle)
		if read := r.replay(r.all[0], 200_000) + r.replay(r.all[1], 1<<20); read != 0 {
			r.Errorf("later consumers read %d bytes from the device", read)
		}
		for x := r.log.shard.reads.cold.cache.oldest; x != nil; x = x.newer {
			if x.memory.NeedsPrefault() {
				r.Errorf("offset %d was read into untouched memory", x.offset)
			}
		}
	})
}

func TestCachesEvictTheOldestDataOfAnyShard(t *testing.T) {
	withCacheRigs(t, func(r *cacheRig) {
		old, recent := r.all[0], r.all[1]
		r.write(old, 18<<20)
		r.write(recent, 9<<20)
		for old.shard.tail.oldest != nil && old.shard.tail.oldest.log == old {
			old.shard.tail.evict()
		}
		r.replay(old, 1<<20) // a scan that is larger than the cold pool
		if read := r.replay(recent, 1<<20); read != 0 {
			r.Errorf("%d bytes of recent data came from the device", read)
		}
		for recent.shard.tail.evict() {
		}
		r.replay(recent, 1<<20)
		if read := r.replay(recent, 1<<20); read != 0 {
			r.Errorf("the second replay read %d bytes from the device", read)
		}
	})
}

// The only memory that can be freed is in another shard's cache, after extents that responses hold.
func TestReadGetsMemoryFromAnotherShardsCache(t *testing.T) {
	withCacheRigs(t, func(r *cacheRig) {
		r.history(r.all[0], 11<<20)
		r.history(r.all[1], 1<<20)
		r.replay(r.all[0], 1<<20)
		var held []*buffer.Buffer
		for x := r.all[0].shard.reads.cold.cache.oldest; len(held) < 10; x = x.newer {
			held = append(held, x.memory.Retain())
		}
		for r.cold.InUseBytes() < r.cold.LimitBytes() {
			held = append(held, r.cold.TryGet(1))
		}
		r.replay(r.all[1], 1<<20)
		for _, b := range held {
			b.Release()
		}
	})
}

func TestColdCacheIsInvalidated(t *testing.T) {
	for name, change := range map[string]func(*rig) error{
		"truncation": func(r *rig) error { return r.step.Truncate(r.Context(), r.id, 10) },
		"deletion":   func(r *rig) error { return r.step.Delete(r.Context(), r.id) },
		"retention":  func(r *rig) error { return r.step.AdvanceStart(r.Context(), r.id, r.log.next.offset) },
		"quarantine": func(r *rig) error { return r.step.Discard(r.Context(), r.id, OffsetRange{10, 12}) },
		"move":       func(r *rig) error { return r.step.Move(r.Context(), r.id, 1) },
		"disk recovery": func(r *rig) error {
			r.step.SuspendDisk(0, errors.New("injected"))
			return r.step.CloseDisk(r.Context(), 0)
		},
		"reset": func(r *rig) (err error) {
			r.step.StartReset(r.log, Reset{Offset: 1000}, func(e error) { err = e })
			r.settle()
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, _, all := restedRig(t, 40, func(o *Options) {
				o.Disks = []DiskOptions{{Directory: o.Directory, Shards: 2, Open: o.OpenDisk}}
			})
			if r.expect(all, r.scan(1<<20)); r.step.Metrics().ColdCacheBytes == 0 {
				t.Fatal("nothing is cached")
			}
			if err := change(r); err != nil {
				t.Fatal(err)
			}
			if cached := r.step.Metrics().ColdCacheBytes; cached != 0 || r.cold.InUseBytes() != 0 {
				t.Errorf("%d bytes are cached, %d in use", cached, r.cold.InUseBytes())
			}
		})
	}
}

func TestReadThatSpansAnInvalidationIsNotCached(t *testing.T) {
	r, _ := behind(t, 5, 1000)
	s := r.log.shard
	s.reads.take(&Read{Parts: []ReadPart{{Log: r.log, BytesMax: 1}}, BytesMax: 1, Done: (*Read).Release})
	if s.settle(); s.queue.policy.TransfersInFlight() == 0 {
		t.Fatal("no read is in flight")
	}
	r.log.invalidateCold()
	if r.settle(); r.step.Metrics().ColdCacheBytes != 0 {
		t.Error("the read was cached")
	}
}

func TestPoolThatIsAlsoTheTailCachesNoDiskReads(t *testing.T) {
	r, _, all := restedRig(t, 40, func(o *Options) { o.Cold = o.Tail })
	if r.expect(all, r.scan(1<<20)); r.step.Metrics().ColdCacheBytes != 0 {
		t.Error("a scan holds memory that appends need")
	}
}

func TestCompactedRecordsAreNotServedFromTheCache(t *testing.T) {
	for _, fromDisk := range []bool{false, true} {
		r, _ := crashRig(t, compacted(), nil)
		for key := range 2 { // full segments, which compaction leaves alone
			r.produce(keyed(t, fmt.Sprintf("%d=%09000d", key, 0)))
		}
		r.fillKeys(100, 7)
		if fromDisk {
			r.evictAll()
		}
		want, _ := r.table()
		r.pass(2 * defaultCleanInterval)
		if got, records := r.table(); !maps.Equal(got, want) || records > 50 {
			t.Errorf("from disk %t: %d records are served after compaction", fromDisk, records)
		}
	}
}

func TestDiscardedBatchesAreNotServed(t *testing.T) {
	for _, fromDisk := range []bool{false, true} {
		r, _ := crashRig(t, LogConfig{SegmentBytes: 4096}, nil) // batches 4 to 7 are the second segment
		all := r.fill(10, 900)
		if err := r.step.Discard(t.Context(), r.id, OffsetRange{10, 12}); err != nil {
			t.Fatal(err)
		}
		if fromDisk {
			r.evictAll()
		}
		for range 2 {
			got, _ := r.read(8, 1<<20)
			r.expect(all[4:5], got)
		}
		all[5] = emptyBatch(all[5])
		if _, err := r.step.Patch(t.Context(), r.id, copyOf(all, 0)); err != nil {
			t.Fatal(err)
		}
		r.expect(all, r.readAll(0))
	}
}

func TestScrubAndAsideReadsBypassTheCache(t *testing.T) {
	for _, scrub := range []bool{false, true} {
		r, d, all := restedRig(t, 40, scrubbing(1<<20))
		r.scan(1 << 20)
		if err := d.Corrupt(r.log.segments[0].path(), 300, 1); err != nil {
			t.Fatal(err)
		}
		r.expect(all, r.scan(1<<20))
		if scrub {
			r.pass(scrubFirst + 5*time.Second)
		}
		if _, err := r.readWith(&Read{Parts: []ReadPart{{Log: r.log, BytesMax: 1}}, BytesMax: 1, Aside: !scrub}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("scrub %t: got %v, want ErrCorrupt", scrub, err)
		}
	}
}

func TestCorruptBatchIsNotCached(t *testing.T) {
	r, d, all := restedRig(t, 40, nil)
	if err := d.Corrupt(r.log.segments[0].path(), int64(len(all[0]))+300, 1); err != nil {
		t.Fatal(err)
	}
	got, _ := r.read(0, 1) // also brings the second batch into memory
	r.expect(all[:1], got)
	if _, err := r.read(all[1].BaseOffset(), 1); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}
