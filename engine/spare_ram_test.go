package engine

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/readcache"
	"ringlog/engine/segment"
	"ringlog/record"
)

const noSpareRAM = "this system has no cache in spare RAM; the test runs on Linux with an unlimited address space:"

// newSpareRAM returns a cache that copies at once. It skips the test on a system that has none.
func newSpareRAM(t testing.TB) *readcache.Cache {
	cache, err := readcache.New(readcache.Options{Bytes: 64 << 20, Synchronous: true, Now: func() time.Duration { return 0 }})
	if err != nil {
		t.Skip(noSpareRAM, err)
	}
	t.Cleanup(cache.Close)
	return cache
}

// spareRig has a cache, and one log on the first of two disks. It counts what is read from the devices.
type spareRig struct {
	*cacheRig
	disks   [2]*crash.Disk
	cache   *readcache.Cache
	batches []record.Batch // that the log should have
}

// spareSegments has 17 batches of cacheBatchBytes in a segment.
var spareSegments = LogConfig{SegmentBytes: 1 << 20, RetentionMillis: -1, FileDeleteMillis: 1}

func newSpareRig(t *testing.T, config LogConfig) *spareRig {
	r := &spareRig{cacheRig: &cacheRig{rig: newRig(t)}, cache: newSpareRAM(t)}
	r.disks = [2]*crash.Disk{crash.New(crash.Options{Seed: 1}), crash.New(crash.Options{Seed: 2})}
	r.config, r.tail = config, buffer.NewPool("tail", 8<<20)
	r.tune = func(o *Options) {
		o.Cache, o.JournalBytes, o.ScrubBytesPerSecond = r.cache, 0, 64<<20
		for i, d := range r.disks {
			open := func() (disk.Disk, error) { return readCountingDisk{d.Sibling(), &r.deviceBytes}, nil }
			o.Disks = append(o.Disks, DiskOptions{ID: DiskID{byte(i + 1)}, Directory: fmt.Sprint("disk", i), Shards: 2 - i, Open: open})
		}
	}
	r.start()
	r.open()
	return r
}

// newCachedRig has 40 batches in spare RAM, and in no other memory.
func newCachedRig(t *testing.T) *spareRig {
	r := newSpareRig(t, spareSegments)
	r.append(40)
	r.check()
	if read := r.check(); read != 0 {
		t.Fatalf("the second reader read %d bytes from the device", read)
	}
	return r
}

func (r *spareRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// append adds batches whose content is new. All have the same size and epoch, so the engine cannot tell a stale one.
func (r *spareRig) append(count int) {
	r.millis += 1000
	r.batches = append(r.batches, r.fill(count, cacheBatchBytes)...)
}

// leaveOnlySpareRAM empties the tail and the cold pool.
func (r *spareRig) leaveOnlySpareRAM() {
	for r.log.shard.tail.evict() {
	}
	r.log.dropExtents()
}

// consume compares the log from a batch on with r.batches, and returns how much that read from the device.
func (r *spareRig) consume(first, fetchBytes int, bound Bound) int {
	r.Helper()
	before := r.deviceBytes
	for rest := r.batches[first:]; len(rest) > 0; r.settle() {
		part := ReadPart{Log: r.log, Offset: rest[0].BaseOffset(), BytesMax: fetchBytes, Bound: bound}
		got, err := r.readWith(&Read{Parts: []ReadPart{part}, BytesMax: fetchBytes})
		r.must(err)
		r.expect(rest[:max(len(got), 1)], got)
		rest = rest[len(got):]
	}
	return r.deviceBytes - before
}

// check is consume for the whole log, from spare RAM or the device.
func (r *spareRig) check() int {
	r.Helper()
	r.leaveOnlySpareRAM()
	return r.consume(0, 1<<20, BoundCommitted)
}

func (r *spareRig) truncate(batches int) {
	r.must(r.step.Truncate(r.Context(), r.id, r.batches[batches].BaseOffset()))
	r.batches = r.batches[:batches]
}

func (r *spareRig) reset() {
	to := Reset{Offset: 1000}
	r.must(r.step.onLog(r.Context(), r.id, func(j *job, l *Log) error { return l.reset(j, to) }))
	r.batches = nil
}

func (r *spareRig) deleteFirstSegment() {
	start := r.log.segments[1].BaseOffset
	r.must(r.step.AdvanceStart(r.Context(), r.id, start))
	r.pass(time.Second)
	r.batches = r.batches[slices.IndexFunc(r.batches, hasOffset(start)):]
}

// corrupt changes a byte of the second batch on the device.
func (r *spareRig) corrupt() {
	r.must(r.disks[0].Corrupt(r.log.segments[0].path(), int64(len(r.batches[0]))+300, 1))
}

func (r *spareRig) patch() {
	_, err := r.step.Patch(r.Context(), r.id, copyOf(r.batches, 0))
	r.must(err)
}

func TestLaggingReadersAreServedFromSpareRAM(t *testing.T) {
	for name, bound := range map[string]Bound{"consumer": BoundCommitted, "follower": BoundNext} {
		t.Run(name, func(t *testing.T) {
			r := newSpareRig(t, LogConfig{SegmentBytes: 4 << 20})
			r.append(400)
			if inTail := r.log.tail.startOffset(r.log); inTail < r.batches[200].BaseOffset() {
				t.Fatalf("the tail begins at offset %d", inTail)
			}
			const first = 50 // copying begins with the first eviction
			for _, fetchBytes := range []int{1, 300_000, 1 << 20} {
				r.log.dropExtents()
				if read := r.consume(first, fetchBytes, bound); read != 0 {
					t.Errorf("fetches of %d bytes read %d from the device", fetchBytes, read)
				}
			}
			if m := r.step.Metrics(); m.ColdReadBytes != 0 || m.ColdHitBytes == 0 {
				t.Errorf("%d bytes count as read from disk, and %d as hits", m.ColdReadBytes, m.ColdHitBytes)
			}
		})
	}
}

func TestSecondReaderIsServedFromSpareRAM(t *testing.T) {
	sizes := []int{1, 300_000, 1 << 20, 4 << 20}
	for _, first := range sizes {
		r := newSpareRig(t, LogConfig{SegmentBytes: 2 << 20})
		r.append(80)
		r.leaveOnlySpareRAM()
		r.log.invalidateCold()
		if read := r.consume(0, first, BoundCommitted); read < 80*cacheBatchBytes {
			t.Fatalf("the first reader read only %d bytes from the device", read)
		}
		for _, second := range sizes {
			r.leaveOnlySpareRAM()
			if read := r.consume(0, second, BoundCommitted); read != 0 {
				t.Errorf("fetches of %d bytes after fetches of %d read %d from the device", second, first, read)
			}
		}
	}
}

func TestReadFromSpareRAMDoesNotWaitForTheDisk(t *testing.T) {
	r := newCachedRig(t)
	r.leaveOnlySpareRAM()
	r.disks[0].AddFault(crash.Fault{Kind: disk.Read, Effect: crash.Hang})
	for range 8 {
		r.step.Read(&Read{Parts: []ReadPart{{Log: r.log, BytesMax: 1 << 19}}, BytesMax: 1 << 19, Aside: true, Done: (*Read).Release})
	}
	got, err := r.read(0, 1)
	r.must(err)
	r.expect(r.batches[:1], got)
}

// newDirtyRig has sealed segments of several chunks that wait for compaction, and only on the device.
func newDirtyRig(t *testing.T) (r *spareRig, table map[string]string) {
	r = newSpareRig(t, LogConfig{SegmentBytes: 3 << 20, RetentionMillis: -1, DirtyRatioMin: 0.01})
	table = map[string]string{}
	for i := range 130 {
		key, value := fmt.Sprint("key ", i%7), fmt.Sprintf("%050000d", i)
		r.produce(keyed(t, key+"="+value))
		table[key] = value
	}
	r.leaveOnlySpareRAM()
	r.log.invalidateCold()
	return r, table
}

// compact runs one pass, and returns how much it read from the device.
func (r *spareRig) compact() int {
	before := r.deviceBytes
	r.log.config.Compact = true
	r.log.shard.cleaner.next()
	for r.log.held(holdRewrite) {
		r.pass(10 * time.Millisecond)
	}
	return r.deviceBytes - before
}

func (r *spareRig) expectCompacted(want map[string]string) {
	r.Helper()
	if got, records := r.table(); !maps.Equal(got, want) || records > 20 {
		r.Errorf("%d records of %d keys are served after compaction", records, len(got))
	}
}

func TestCompactionReadsTheDeviceAtMostOnce(t *testing.T) {
	for _, cached := range []string{"nothing", "a part", "all"} {
		t.Run(cached, func(t *testing.T) {
			r, want := newDirtyRig(t)
			old := slices.Clone(r.log.segments[:2])
			readMax := int(old[0].Bytes+old[1].Bytes) + 2*disk.BlockBytes
			switch cached {
			case "a part":
				_, err := r.read(15, 1<<20)
				r.must(err)
				_, err = r.read(30, 1<<20)
				r.must(err)
			case "all":
				r.table()
				readMax = 0
			}
			if read := r.compact(); read > readMax {
				t.Errorf("compaction read %d bytes from the device, want at most %d", read, readMax)
			}
			if kept := r.cache.Bytes(); kept > r.log.active.Bytes {
				t.Errorf("%d bytes of replaced segments stay cached", kept)
			}
			r.expectCompacted(want)
		})
	}
}

// spareChanges leave other bytes than before at the start of the log, or move them.
var spareChanges = map[string]func(r *spareRig){
	"truncation": func(r *spareRig) {
		r.truncate(1)
		r.append(39)
	},
	"reset": func(r *spareRig) {
		r.reset()
		r.append(40)
	},
	"deletion of the log": func(r *spareRig) {
		r.must(r.step.Delete(r.Context(), r.id))
		r.batches = nil
		r.open()
		r.append(40)
	},
	"recycled file": func(r *spareRig) {
		r.deleteFirstSegment()
		r.append(40)
		if !slices.ContainsFunc(r.log.segments, func(f *segmentFile) bool { return f.recycled }) {
			r.Fatal("no file was recycled")
		}
	},
	"patch in place": func(r *spareRig) {
		r.corrupt()
		r.log.invalidateCold()
		if _, err := r.read(r.batches[1].BaseOffset(), 1); !errors.Is(err, ErrCorrupt) {
			r.Fatalf("got %v, want ErrCorrupt", err)
		}
		_, err := r.step.Narrow(r.Context(), r.id, false)
		r.must(err)
		_, err = r.read(0, 1) // brings the start of the corrupt batch into memory
		r.must(err)
		r.patch()
	},
	"patch by rewrite": func(r *spareRig) {
		r.must(r.step.Discard(r.Context(), r.id, OffsetRange{2, 4}))
		r.batches[1] = emptyBatch(r.batches[1])
		r.patch()
	},
	"truncation after a move to another shard": func(r *spareRig) {
		r.must(r.step.Move(r.Context(), r.id, 1-r.log.shard.number))
		r.check()
		r.truncate(1)
		r.append(39)
	},
	"truncation after a move to another disk": func(r *spareRig) {
		r.must(r.step.MoveToDisk(r.id, 1))
		for len(r.step.mover.running) > 0 {
			r.pass(10 * time.Millisecond)
		}
		if r.log.Disk() != 1 {
			r.Fatal("the log has not moved")
		}
		r.check()
		r.truncate(1)
		r.append(39)
	},
}

// expectOnlyLiveBytes reads the log twice, and fails if the cache has more than the log, or not all of it.
func (r *spareRig) expectOnlyLiveBytes() {
	r.Helper()
	r.check()
	if read := r.check(); read != 0 {
		r.Errorf("the second reader read %d bytes from the device", read)
	}
	var stored int64
	for _, f := range r.log.segments {
		stored += f.Bytes
	}
	if cached := r.cache.Bytes(); cached != stored {
		r.Errorf("%d bytes are cached of a log of %d", cached, stored)
	}
}

func TestSpareRAMServesNoStaleBytes(t *testing.T) {
	for name, change := range spareChanges {
		t.Run(name, func(t *testing.T) {
			r := newCachedRig(t)
			change(r)
			r.expectOnlyLiveBytes()
		})
	}
}

// The copier reaches an offer only after the change.
func TestSpareRAMIgnoresAnOvertakenOffer(t *testing.T) {
	for name, change := range spareChanges {
		t.Run(name, func(t *testing.T) {
			r := newSpareRig(t, spareSegments)
			r.append(40)
			r.leaveOnlySpareRAM()
			s, f := r.log.shard, r.log.segments[0]
			b := r.cold.TryGet(int(f.Bytes))
			defer b.Release()
			content, err := r.disks[0].ReadFile(f.path())
			r.must(err)
			copy(b.Bytes(), content)
			late := f.beginDeviceRead(0, f.Bytes)
			change(r)
			late.offer(s, b, 0, late.size, true)
			r.expectOnlyLiveBytes()
		})
	}
}

func TestTruncationRemovesWhatTheTailHasOffered(t *testing.T) {
	r := newSpareRig(t, LogConfig{SegmentBytes: 32 << 20})
	r.append(200)
	if r.cache.Bytes() == 0 {
		t.Fatal("nothing is cached")
	}
	r.truncate(1)
	r.append(199)
	r.expectOnlyLiveBytes()
}

func TestTailOffersNothingOfDeletedSegments(t *testing.T) {
	r := newSpareRig(t, spareSegments)
	r.append(80)
	r.deleteFirstSegment()
	r.deleteFirstSegment()
	r.log.shard.tail.evict()
	r.settle()
	r.expectOnlyLiveBytes()
}

func TestTailOffersNothingOfAPoisonedLog(t *testing.T) {
	r := newSpareRig(t, spareSegments)
	r.append(40)
	r.disks[0].AddFault(crash.Fault{Kind: disk.Write, Err: errors.New("injected")})
	r.submit(batchOf(1, 2, cacheBatchBytes, r.millis))
	if r.settle(); r.log.Failure() == nil {
		t.Fatal("the log is not poisoned")
	}
	before := r.cache.Bytes()
	r.log.shard.tail.evict()
	if r.settle(); r.cache.Bytes() > before {
		t.Error("chunks of the log were cached")
	}
}

func TestSpareRAMHasOneVersionOfASegment(t *testing.T) {
	r := newCachedRig(t)
	r.log.segments[0].revision++
	if read := r.check(); int64(read) < r.log.segments[0].Bytes {
		t.Errorf("only %d bytes of the new version came from the device", read)
	}
	r.expectOnlyLiveBytes()
}

// The device does not have the end of the log yet, although a read covers its position.
func TestSpareRAMKeepsNoUnwrittenBytes(t *testing.T) {
	r := newSpareRig(t, spareSegments)
	r.append(2)
	r.leaveOnlySpareRAM()
	r.log.invalidateCold()
	r.disks[0].AddFault(crash.Fault{Kind: disk.Write, Effect: crash.Hang})
	last := batchOf(1, 2, cacheBatchBytes, r.millis)
	r.submit(last)
	got, err := r.read(0, 1<<20)
	r.must(err)
	r.expect(r.batches, got)
	if cached, written := r.cache.Bytes(), int64(2*len(last)); cached != written {
		t.Errorf("%d bytes are cached of %d written ones", cached, written)
	}
	r.disks[0].ClearFaults()
	r.settle()
	r.batches = append(r.batches, last)
	r.expectOnlyLiveBytes()
}

func TestSpareRAMDoesNotKeepTransientCorruption(t *testing.T) {
	flip := func(nth int) crash.Fault {
		return crash.Fault{Kind: disk.Read, Path: "*/*" + segment.LogSuffix, Nth: nth, Effect: crash.FlipBit}
	}
	for nth := 1; nth <= 4; nth++ {
		t.Run(fmt.Sprint("consumer ", nth), func(t *testing.T) {
			r := newSpareRig(t, spareSegments)
			r.append(40)
			r.leaveOnlySpareRAM()
			r.log.invalidateCold()
			fault := r.disks[0].AddFault(flip(nth))
			r.check()
			r.check()
			if fault.Fired() == 0 || len(r.log.Quarantined()) > 0 {
				t.Errorf("%d reads were corrupt, and %v is quarantined", fault.Fired(), r.log.Quarantined())
			}
		})
		t.Run(fmt.Sprint("compaction ", nth), func(t *testing.T) {
			r, want := newDirtyRig(t)
			fault := r.disks[0].AddFault(flip(nth))
			if r.compact(); fault.Fired() == 0 || r.log.cleaning.cleaned > 0 {
				t.Fatal("the pass did not meet the corruption")
			}
			r.pass(cleanRetryMin)
			r.compact()
			r.expectCompacted(want)
		})
	}
}

func TestScrubAndRepairBypassSpareRAM(t *testing.T) {
	for name, detect := range map[string]func(r *spareRig){
		"scrub": func(r *spareRig) { r.pass(scrubFirst + 5*time.Second) },
		"read for a repair": func(r *spareRig) {
			_, _ = r.readWith(&Read{Parts: []ReadPart{{Log: r.log, Offset: 2, BytesMax: 1}}, BytesMax: 1, Aside: true})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCachedRig(t)
			r.corrupt()
			r.check()
			if detect(r); len(r.log.Quarantined()) == 0 {
				t.Fatal("the corruption was not found")
			}
			r.patch()
			content, err := r.disks[0].ReadFile(r.log.segments[0].path())
			if r.must(err); !bytes.Contains(content, r.batches[1]) {
				t.Error("the device still has the corrupt batch")
			}
			r.expectOnlyLiveBytes()
		})
	}
}

func TestSpareRAMDoesNotHideReadErrors(t *testing.T) {
	r := newCachedRig(t)
	r.disks[0].AddFault(crash.Fault{Kind: disk.Read, Err: errors.New("injected")})
	for i := range 2 * readErrorsMax {
		r.leaveOnlySpareRAM()
		_, _ = r.readWith(&Read{Parts: []ReadPart{{Log: r.log, BytesMax: 1}}, BytesMax: 1, Aside: i%2 == 0})
	}
	if r.log.replication.readErrors.persistent == nil {
		t.Error("the log does not count as unreadable")
	}
}

// TestOvertakenJobsWithSpareRAM is TestOvertakenJobs for the jobs that fill the cache.
func TestOvertakenJobsWithSpareRAM(t *testing.T) {
	stored := newOvertakeStart(t)
	stored.cache = newSpareRAM(t)
	for _, job := range overtakenJobs {
		if !slices.Contains([]string{"cold read", "read-ahead", "compaction"}, job.name) {
			continue
		}
		for i, change := range overtakingChanges {
			t.Run(job.name+"/"+change.name, func(t *testing.T) { stored.hangEach(t, job, sampleFor(i), change.run) })
		}
	}
	r := stored.reopen(t)
	before := stored.cache.Bytes()
	if r.readInSegment(); stored.cache.Bytes() == before {
		t.Error("the rig does not use the cache")
	}
}
