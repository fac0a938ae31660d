package engine

import (
	"syscall"
	"testing"
)

func TestShardsReturnTheirFreeBlocks(t *testing.T) {
	r := newDisksRig(t, 1, 0)
	r.start()
	keepFreeBlocks := func() {
		logs := r.openLogs(6)
		r.mustWrite(logs...)
		for _, l := range logs {
			for l.shard.tail.evict() {
			}
		}
		if r.tail.InUseBytes() <= r.step.Metrics().TailBytes {
			t.Fatal("the shards keep no free blocks")
		}
	}
	keepFreeBlocks()
	r.step.SuspendDisk(0, syscall.EIO)
	if r.closeDisk(0); r.tail.InUseBytes() != 0 {
		t.Fatalf("a closed disk holds %d bytes", r.tail.InUseBytes())
	}
	if err := r.reopenDisk(0, 6); err != nil {
		t.Fatal(err)
	}
	keepFreeBlocks()
	if r.close(); r.tail.InUseBytes() != 0 {
		t.Errorf("a closed engine holds %d bytes", r.tail.InUseBytes())
	}
}
