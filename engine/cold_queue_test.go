package engine

import (
	"bytes"
	"testing"

	"ringlog/internal/base/limits"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// Reads that queue again after their first part hold all cold memory, while every worker waits for some.
func TestQueuedColdReadsDoNotDeadlock(t *testing.T) {
	testenv.ExpectLimitReached(t, limits.DiskReadWorkers)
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

// Responses whose first slice has left the tail cache hold all cold memory in their later slices.
func TestRestoresDoNotDeadlock(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	old := r.fill(4, 500<<10)
	r.again(d, 3)
	tail := ReadPart{Log: r.log, BytesMax: coldBytesMax, Offset: r.log.Frontiers().Next}
	recent := r.fill(1, 500<<10)
	reads := make([]Read, r.cold.LimitBytes()/coldBytesMax)
	for i := range reads {
		reads[i] = Read{Aside: true, BytesMax: 1 << 30, Parts: []ReadPart{tail, {Log: r.log, BytesMax: coldBytesMax}},
			Done: func(read *Read) { read.Return(0, 0) }}
		r.step.Read(&reads[i])
		r.settle()
	}
	r.fill(40, 500<<10)
	for part, want := range [][]record.Batch{recent, old[:2]} {
		done := 0
		for i := range reads {
			read := &reads[i]
			var send func(slice int)
			send = func(slice int) {
				for ; slice < len(read.Parts[part].Batches); slice++ {
					if read.Return(part, slice); !read.Lend(part, slice) {
						r.step.Restore(read, part, slice, func(err error) {
							if err != nil || !read.Lend(part, slice) || !bytes.HasPrefix(read.Parts[part].Batches[slice], want[slice]) {
								t.Errorf("slice %d of part %d was not restored: %v", slice, part, err)
							}
							send(slice + 1)
						})
						return
					}
				}
				read.Return(part+1, 0)
				done++
			}
			send(0)
		}
		if r.settle(); done != len(reads) {
			t.Fatalf("%d of %d responses sent part %d", done, len(reads), part)
		}
	}
	if held := r.coldHeld(); held != 0 {
		t.Errorf("%d bytes are held", held)
	}
}

func TestRestoreKeepsLentSlices(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	r.fill(4, 500<<10)
	r.again(d, 3)
	tail := ReadPart{Log: r.log, BytesMax: coldBytesMax, Offset: r.log.Frontiers().Next}
	r.fill(1, 500<<10)
	read := &Read{Aside: true, BytesMax: 1 << 30, Parts: []ReadPart{tail, {Log: r.log, BytesMax: coldBytesMax}}, Done: func(read *Read) { read.Return(0, 0) }}
	r.step.Read(read)
	r.settle()
	r.fill(40, 500<<10)
	if read.Lend(0, 0) || !read.Lend(1, 0) {
		t.Fatal("only the first slice should be evicted")
	}
	r.step.Restore(read, 0, 0, func(error) {})
	if r.settle(); read.Parts[1].pieces[0].memory == nil {
		t.Error("a lent slice lost its memory")
	}
	read.Release()
}
