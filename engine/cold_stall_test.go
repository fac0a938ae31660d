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
