package journal

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"

	"ringlog/record"
)

func batchAt(offset int64, filler byte) record.Batch {
	batch := record.Batch(append(make([]byte, record.HeaderBytes), bytes.Repeat([]byte{filler}, 67)...))
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-record.PrefixBytes))
	batch[16] = record.Magic
	batch.SetBaseOffset(offset)
	batch.UpdateCRC()
	return batch
}

// intactAfter damages an entry of four batches of 128 bytes, and returns the offsets of those that Intact finds.
func intactAfter(t *testing.T, damage func(data []byte)) (offsets []int64, proven bool) {
	batches := [][]byte{batchAt(0, 1), batchAt(1, 2), batchAt(2, 3), batchAt(3, 4)}
	frame := build(new(Builder), 1, Header{Store: store, Sequence: 1}, []written{{Entry{LastOffset: 3}, batches}})
	damage(frame[headerBytes:][:4*128])
	f, err := Parse(frame, store)
	if err != nil {
		t.Fatal(err)
	}
	found, proven := f.Intact(0)
	for batch := range slices.Chunk(found, 128) {
		if offsets = append(offsets, record.Batch(batch).BaseOffset()); proven && !bytes.Equal(batch, batches[offsets[len(offsets)-1]]) {
			t.Fatalf("a proven batch differs: %x", batch)
		}
	}
	return offsets, proven
}

func TestEveryFlippedBitOfAnEntryIsCorrected(t *testing.T) {
	for bit := range 8 * 4 * 128 {
		if offsets, proven := intactAfter(t, func(data []byte) { data[bit/8] ^= 1 << (bit % 8) }); len(offsets) != 4 || !proven {
			t.Fatalf("bit %d: offsets %v, proven %t", bit, offsets, proven)
		}
	}
}

func TestIntactBatchesAroundLargerDamage(t *testing.T) {
	for name, c := range map[string]struct {
		damage  func(data []byte)
		offsets []int64
		proven  bool
	}{
		"records of two batches":      {func(d []byte) { clear(d[70:120]); clear(d[330:380]) }, []int64{1, 3}, true},
		"a header":                    {func(d []byte) { clear(d[128:200]) }, []int64{0, 2, 3}, false},
		"a length that skips batches": {func(d []byte) { binary.BigEndian.PutUint32(d[8:], 512-record.PrefixBytes) }, []int64{1, 2, 3}, false},
		"a batch of another log":      {func(d []byte) { copy(d[128:], batchAt(1, 9)) }, []int64{0, 1, 2, 3}, false},
		"a batch with other offsets":  {func(d []byte) { copy(d[128:], batchAt(8, 9)) }, []int64{0, 2, 3}, false},
	} {
		if offsets, proven := intactAfter(t, c.damage); !slices.Equal(offsets, c.offsets) || proven != c.proven {
			t.Errorf("%s: offsets %v, proven %t", name, offsets, proven)
		}
	}
}

func TestChanceMatchOfTheChecksumProvesNothing(t *testing.T) {
	for name, at := range map[string]int{"record": 100, "offset": 7} {
		torn := slices.Concat(batchAt(0, 9), batchAt(1, 2))
		match := slices.Clone(torn)
		match[at] ^= 1
		f := Frame{tabled: true, rows: []row{{entry: Entry{LastOffset: 1}, data: torn, crc: crc32.Checksum(match, castagnoli)}}}
		if _, proven := f.Intact(0); proven {
			t.Errorf("a bit of a %s proves the entry", name)
		}
	}
}

func TestRowOfAnUnverifiedTableProvesNothing(t *testing.T) {
	for mask, want := range map[byte]bool{1: true, 3: false} {
		for _, at := range []int{atTableCRC, headerBytes + 128} { // the second is in the log's id
			frame := build(new(Builder), 1, Header{Store: store, Sequence: 1}, []written{{Entry{}, [][]byte{batchAt(0, 1)}}})
			frame[at] ^= mask
			rescued := Rescue(frame)
			f := rescued.Clone()
			if batches, proven := f.Intact(0); len(batches) != 128 || proven != want {
				t.Errorf("byte %d, mask %d: %d bytes, proven %t", at, mask, len(batches), proven)
			}
		}
	}
}
