package engine

import (
	"testing"

	"ringlog/buffer"
	"ringlog/record"
)

// coldDisksRig has two disks, and returns a log with so many bytes that are only on disk.
func coldDisksRig(t *testing.T, bytes int) (*cacheRig, *Log) {
	r := &cacheRig{rig: newDisksRig(t, 2, 0).rig, written: map[*Log][]record.Batch{}}
	r.cold, r.config = buffer.NewPool("cold", 8<<20), LogConfig{SegmentBytes: 4 << 20}
	r.start()
	l := r.openLogs(1)[0]
	r.history(l, bytes)
	return r, l
}

func TestOneDiskCachesAtMostHalfOfTheColdPool(t *testing.T) {
	r, l := coldDisksRig(t, 5<<20)
	defer r.close()
	r.replay(l, 1<<20)
	if cached, share := r.step.Metrics().ColdCacheBytes, r.cold.LimitBytes()/4; cached == 0 || cached > share {
		t.Errorf("one of a disk's two shards caches %d bytes, want up to %d", cached, share)
	}
}

func TestColdReadsContinueWhileAStalledDiskHoldsThePool(t *testing.T) {
	r, l := coldDisksRig(t, 1<<20)
	defer r.close()
	for r.cold.InUseBytes() < r.cold.LimitBytes() {
		defer r.cold.TryGet(1).Release()
	}
	served, e, own := 0, l.shard.engine, l.shard.volume.index
	r.step.Read(&Read{Parts: []ReadPart{{Log: l, BytesMax: 1}}, BytesMax: 1, Done: func(read *Read) {
		served = read.Parts[0].Bytes
		read.Release()
	}})
	for _, set := range []uint64{0, 1 << own} {
		e.publishStalled(set)
		if r.settle(); served != 0 {
			t.Fatalf("stalled disks %b: the read exceeded the budget", set)
		}
	}
	e.publishStalled(1 << (1 - own))
	if r.settle(); served == 0 {
		t.Fatal("the read waits for the stalled disk")
	}
	if r.replay(l, 200_000); r.step.Metrics().ColdCacheBytes != 0 {
		t.Error("the cache holds the only oversized buffer")
	}
}
