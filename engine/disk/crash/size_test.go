package crash_test

import (
	"bytes"
	"syscall"
	"testing"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
)

func TestWriteAfterAFailedFlushBecomesDurable(t *testing.T) {
	for seed := range uint64(20) {
		r := newRig(t, crash.Options{Seed: seed})
		file := r.durable("log", blocksOf(1, 1))
		r.must(&disk.Operation{Kind: disk.Preallocate, File: file, Length: 2 * disk.BlockBytes})
		r.AddFault(crash.Fault{Kind: disk.Flush, Nth: 1, Err: syscall.EIO})
		if r.do(&disk.Operation{Kind: disk.Flush, File: file}) == nil {
			t.Fatal("the flush succeeded")
		}
		r.must(write(file, 1, 1, 1))
		r.flush(file)
		if !bytes.Equal(content(t, r.Crash(seed), "log"), blocksOf(2, 1)) {
			t.Fatalf("seed %d: the flushed block is lost", seed)
		}
	}
}
