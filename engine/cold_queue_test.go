package engine

import "testing"

// Reads that queue again after their first part hold all cold memory, while every worker waits for some.
func TestQueuedColdReadsDoNotDeadlock(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	all := r.fill(4, 500<<10)
	r.again(d, 3)
	reads, done := make([]Read, r.cold.LimitBytes()/coldBytesMax+2*coldWorkersMax), 0
	for i := range reads {
		part := ReadPart{Log: r.log, BytesMax: coldBytesMax}
		// Aside keeps the reads from sharing memory through the cache.
		reads[i] = Read{Aside: true, BytesMax: 1 << 30, Parts: []ReadPart{part, part}, Done: func(read *Read) {
			done++
			r.expect(all[:2], copyBatches(r, &read.Parts[0]))
			read.Release()
		}}
		r.step.Read(&reads[i])
	}
	r.settle()
	if done != len(reads) || r.coldHeld() != 0 {
		t.Fatalf("%d of %d reads completed; %d bytes are held", done, len(reads), r.coldHeld())
	}
}

// The later legs of a read over several shards arrive in the same state: with data, and with a part on disk.
func TestReadWithDataDoesNotQueueBehindMemoryWaits(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	r.fill(4, 500<<10)
	r.again(d, 3)
	cold := ReadPart{Log: r.log, BytesMax: coldBytesMax}
	tail := ReadPart{Log: r.log, BytesMax: coldBytesMax, Offset: r.log.Frontiers().Next}
	r.fill(1, 100)
	var held []*Read
	for range r.cold.LimitBytes()/coldBytesMax + coldWorkersMax {
		r.step.Read(&Read{Aside: true, BytesMax: 1 << 30, Parts: []ReadPart{cold}, Done: func(read *Read) { held = append(held, read) }})
	}
	r.settle()
	done := false
	r.step.Read(&Read{BytesMax: 1 << 30, Parts: []ReadPart{tail, cold, tail}, Done: func(read *Read) {
		done = read.Parts[0].Bytes > 0 && read.Parts[1].Bytes == 0 && read.Parts[1].Err == nil && read.Parts[2].Bytes > 0
		read.Release()
	}})
	if r.settle(); !done {
		t.Error("the read did not complete with both parts at the tail")
	}
	for i := 0; i < len(held); i++ {
		held[i].Release()
		r.settle()
	}
}
