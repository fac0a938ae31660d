package engine

import (
	"errors"
	"slices"
	"testing"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/record"
)

// readAcross reads offset from disk, and runs change while the read waits for another worker's load.
func (r *rig) readAcross(offset int64, change func(resume func())) (got []record.Batch) {
	reads, f := &r.log.shard.reads, r.log.segmentOf(offset)
	other := &coldWorker{loading: fileRange{f, 0, f.Bytes}}
	reads.cold.workers = append(reads.cold.workers, other)
	done := false
	r.step.Read(&Read{Parts: []ReadPart{{Log: r.log, Offset: offset, BytesMax: 1 << 20}}, BytesMax: 1 << 20, Done: func(read *Read) {
		if err := read.Parts[0].Err; err != nil && !errors.Is(err, ErrOffsetOutOfRange) {
			r.Error(err)
		}
		got, done = copyBatches(r, &read.Parts[0]), true
		read.Release()
	}})
	if r.settle(); len(other.sharers) != 1 {
		r.Fatal("the read does not wait")
	}
	change(func() {
		other.loading = fileRange{}
		reads.wakeAll(other.sharers)
	})
	if r.settle(); !done {
		r.Fatal("the read did not finish")
	}
	return got
}

func TestTruncationWhileAReadWaitsForASharedLoad(t *testing.T) {
	r, all := behind(t, 10, cacheBatchBytes)
	r.expect(nil, r.readAcross(all[7].BaseOffset(), func(resume func()) {
		if err := r.step.Truncate(t.Context(), r.id, all[1].BaseOffset()); err != nil {
			t.Fatal(err)
		}
		resume()
	}))
	r.expect(all[:1], r.readAll(0))
}

func TestReadThatSpansAPatchServesNoDiscardedBatch(t *testing.T) {
	r, d := crashRig(t, LogConfig{SegmentBytes: 4096}, nil)
	all := r.fill(10, 900)
	if err := r.step.Discard(t.Context(), r.id, OffsetRange{10, 12}); err != nil {
		t.Fatal(err)
	}
	r.evictAll()
	all[5] = emptyBatch(all[5])
	r.expect(all[4:8], r.readAcross(8, func(resume func()) {
		d.AddFault(crash.Fault{Kind: disk.Unlink, Effect: crash.Delay, Completions: 5}) // the read ends before the patch's replay
		r.log.shard.start("resume after the swap", func(j *job) {
			_ = j.until(func() bool { return len(r.log.corruptRanges) == 0 })
			resume()
		})
		if _, err := r.step.Patch(t.Context(), r.id, copyOf(all, 0)); err != nil {
			t.Fatal(err)
		}
	}))
	r.expect(all, r.readAll(0))
}

func TestColdCacheMissesDuringTruncationAndSwap(t *testing.T) {
	r, _, _ := restedRig(t, 40, nil)
	r.scan(1 << 20)
	l, cache := r.log, &r.log.shard.reads.cold.cache
	if l.startTruncation(truncation{}); cache.find(l, 0) != nil {
		t.Error("a hit during a truncation")
	}
	if l.stopTruncation(); cache.find(l, 0) == nil {
		t.Fatal("nothing is cached")
	}
	replacement := l.newFile("compacted")
	replacement.Summary = l.segments[0].Summary
	if l.replaceSegments(l.segments[:1], []*segmentFile{replacement}); cache.find(l, 0) != nil {
		t.Error("a hit in a replaced segment")
	}
}

func TestOversizedReadIsNotCached(t *testing.T) {
	r, _ := crashRig(t, LogConfig{SegmentBytes: 1 << 20}, func(o *Options) { o.Cold = buffer.NewPool("cold", 32<<10) })
	all := r.fill(3, cacheBatchBytes)
	r.evictAll()
	got, _ := r.read(0, 1)
	if r.expect(all[:1], got); r.step.Metrics().ColdCacheBytes != 0 {
		t.Fatal("the cache holds the only oversized buffer")
	}
	r.expect(all, r.scan(1))
}

func TestCacheHitsDoNotHideReadErrors(t *testing.T) {
	r, d, _ := restedRig(t, 40, nil)
	r.scan(1 << 20)
	d.AddFault(crash.Fault{Kind: disk.Read, Err: errors.New("injected")})
	for i := range 2 * readErrorsMax {
		_, _ = r.readWith(&Read{Parts: []ReadPart{{Log: r.log, BytesMax: 1}}, BytesMax: 1, Aside: i%2 == 0})
	}
	if r.log.replication.readErrors.persistent == nil {
		t.Error("the log does not count as unreadable")
	}
}

func TestUnusedExtentsExpire(t *testing.T) {
	r, _, _ := restedRig(t, 40, nil)
	for range 2 {
		r.scan(1 << 20)
		r.now += extentIdle * 2 / 3
		if r.settle(); r.step.Metrics().ColdCacheBytes == 0 {
			t.Fatal("recently used extents have expired")
		}
	}
	r.now += extentIdle / 2
	if r.settle(); r.cold.InUseBytes() != 0 {
		t.Errorf("an idle engine holds %d bytes", r.cold.InUseBytes())
	}
}

func TestColdCacheHitsCountAsServedFromMemory(t *testing.T) {
	r, _, _ := restedRig(t, 40, nil)
	r.scan(1 << 20)
	first := r.step.Metrics()
	r.scan(3000)
	m := r.step.Metrics()
	if m.ColdReads != first.ColdReads || m.ColdReadBytes != first.ColdReadBytes || m.AheadHitBytes != first.AheadHitBytes {
		t.Error("cache hits count as disk reads")
	}
	if m.TailReads == 0 || m.TailReadBytes != first.ColdReadBytes || m.ColdHitBytes != first.ColdReadBytes {
		t.Errorf("%d bytes from memory, %d from the cache, want %d", m.TailReadBytes, m.ColdHitBytes, first.ColdReadBytes)
	}
}

// The shard with the oldest extents takes no turns.
func TestBlockedShardDoesNotStarveColdReads(t *testing.T) {
	withCacheRigs(t, func(r *cacheRig) {
		blocked, reader := r.all[0].shard, r.all[2].shard
		if blocked == reader {
			return
		}
		for _, l := range r.all[:2] {
			r.history(l, 1<<20)
			r.replay(l, 1<<20)
		}
		r.history(r.all[2], cacheBatchBytes)
		for r.cold.InUseBytes() < r.cold.LimitBytes() {
			defer r.cold.TryGet(1).Release()
		}
		served := 0
		r.step.Read(&Read{Parts: []ReadPart{{Log: r.all[2], BytesMax: 1}}, BytesMax: 1, Done: func(read *Read) {
			served = read.Parts[0].Bytes
			read.Release()
		}})
		for _, s := range slices.Repeat([]*shard{reader, r.all[1].shard}, 50) {
			if err := s.turn(0); err != nil {
				r.Fatal(err)
			}
		}
		if served == 0 {
			r.Error("the read waits for the blocked shard")
		}
		for range 100 {
			reader.requestEviction(coldKind, coldBytesMax)
		}
		if owed := blocked.counters.balance.requested[coldKind].Load(); owed > headroomOf(r.cold)+coldBytesMax {
			r.Errorf("the blocked shard owes %d bytes", owed)
		}
	})
}

// ownTailRig has two shards, and returns the pool that only the first uses.
func ownTailRig(t *testing.T) (*disksRig, *buffer.Pool) {
	r, own := newDisksRig(t, 2, 0), buffer.NewPool("own", 4<<20)
	tune := r.tune
	r.tune = func(o *Options) {
		tune(o)
		o.Disks[0].Affinity = []ShardAffinity{{Tail: own}}
	}
	r.start()
	return r, own
}

func TestTailEvictionStaysWithinAPool(t *testing.T) {
	r, own := ownTailRig(t)
	defer r.close()
	r.mustWrite(r.openLogs(4)...)
	s := r.step.shards[0]
	if s.keepHeadroom(tailKind, own.LimitBytes()); s.tail.oldest == nil {
		t.Error("the only shard of a pool keeps headroom")
	}
	if s.evictBytes(tailKind, own.LimitBytes()); s.requestEviction(tailKind, 1) {
		t.Error("a shard of another pool was asked to evict")
	}
}
