//go:build !race

package engine

import (
	"bytes"
	"runtime"
	"sync"
	"testing"

	"ringlog/engine/plan"
)

func TestOnlyExposedChunksAreEvictedEarly(t *testing.T) {
	r := newRig(t)
	r.start()
	r.open()
	batch := batchOf(1, 1, 3<<19, 1)
	for range 3 {
		r.produce(bytes.Clone(batch))
	}
	r.pass(plan.RelaxedFlushAge)
	cache := &r.step.shards[0].tail
	spare := r.tail.TryGet(plan.BlockBytes) // the only free memory below
	var releases []func()
	for b := r.tail.TryGet(plan.BlockBytes); b != nil; b = r.tail.TryGet(plan.BlockBytes) {
		releases = append(releases, b.Release)
	}
	spare.Release()
	id, _ := r.tail.HugePage(cache.oldest.bytes)
	r.tail.Expose(id)
	// A reader holds the chunk, so memory stays short after its eviction.
	read := &Read{Parts: []ReadPart{{Log: r.log, BytesMax: 1}}, BytesMax: 1, Done: func(*Read) {}}
	r.step.Read(read)
	r.settle()

	var warming sync.WaitGroup
	stop := make(chan struct{})
	warming.Go(func() { r.tail.KeepWarm(stop, 4<<20) })
	for !r.tail.WantsEarlyRelease(cache.oldest.buffer) {
		runtime.Gosched()
	}
	for range 2 {
		if cache.get(plan.BlockBytes, plan.BlockBytes).Release(); r.log.tail.startOffset(r.log) != 1 {
			t.Errorf("the cache starts at offset %d, want 1", r.log.tail.startOffset(r.log))
		}
	}
	if len(copyBatches(r, &read.Parts[0])) != 1 || len(r.readAll(0)) != 3 {
		t.Error("the evicted batch is missing")
	}
	for _, release := range append(releases, read.Release) {
		release()
	}
	close(stop)
	warming.Wait()
	r.close()
	if err := r.tail.Close(); err != nil {
		t.Error(err)
	}
}
