package journal

import (
	"math/rand/v2"
	"testing"

	"ringlog/record"
)

// emptyBatch has a valid header and size bytes in all.
func emptyBatch(size int) record.Batch {
	batch := make(record.Batch, size)
	batch[10], batch[11], batch[16] = byte((size-12)>>8), byte(size-12), record.Magic
	crc := batch.ComputeCRC()
	batch[17], batch[18], batch[19], batch[20] = byte(crc>>24), byte(crc>>16), byte(crc>>8), byte(crc)
	return batch
}

// Equal entries of 1 KiB make every fourth row lead back to a block.
func TestHeaderlessFrameHasAllItsRows(t *testing.T) {
	var b Builder
	b.Begin(make([]byte, 4*BlockBytes))
	for log := range byte(9) {
		b.Entry(Entry{LogID: [16]byte{log}})
		b.Append(emptyBatch(1024))
	}
	data := b.Finish(Header{Sequence: 1})
	clear(data[:512])
	if frames := FindHeaderless(data); len(frames) != 1 || frames[0].Len() != 9 {
		t.Errorf("found %d frames", len(frames))
	}
	if frames := FindHeaderless(data[BlockBytes:]); len(frames) != 0 {
		t.Error("found a frame that begins before the data")
	}
}

func TestOverlappingImitationsOfFramesAreBounded(t *testing.T) {
	data := make([]byte, BlockBytes)
	for len(data) < 1<<20 {
		data = append(data, emptyBatch(record.HeaderBytes)...)
		data = append(appendRow(data, &Entry{}, len(data)-headerBytes, 0), make([]byte, rowBytesMin)...)
	}
	total := 0
	for _, f := range FindHeaderless(data) {
		total += len(f.rows[0].data)
	}
	if total == 0 || total > searchBytesMin+len(data) {
		t.Errorf("the frames have %d bytes", total)
	}
}

func TestFalseBatchHeadersDoNotHideAFrame(t *testing.T) {
	var b Builder
	b.Begin(make([]byte, 16*BlockBytes))
	first, random := emptyBatch(40_000), rand.New(rand.NewPCG(1, 1))
	for at := 100; at < 30_000; at += 100 {
		copy(first[at:], emptyBatch(4096 + random.IntN(4096))[:record.HeaderBytes])
	}
	b.Entry(Entry{})
	b.Append(first)
	b.Append(emptyBatch(100))
	if frames := FindHeaderless(b.Finish(Header{Sequence: 1})); len(frames) != 1 {
		t.Errorf("found %d frames", len(frames))
	}
}
