package journal

import (
	"hash/crc32"
	"slices"

	"ringlog/record"
)

// Intact returns the batches of the i-th entry that are intact or differ by one bit, which it corrects in a copy.
//
// A torn write leaves older batches of other logs in a frame, and they can fit the entry by chance. proven says that the
// checksums of the table and the entry rule this out.
func (f *Frame) Intact(i int) (batches []byte, proven bool) {
	r := &f.rows[i]
	if r.whole {
		return r.data, f.tabled
	}
	// A large entry has so many bits that one may match by chance. The batches' own checksums then fail.
	if mended := withBitCorrected(r.data, r.crc); mended != nil && r.chainStart(mended) == 0 && len(r.intactFrom(mended)) == len(mended) {
		return mended, f.tabled
	}
	if announcedChecksum(r.data) == r.crc {
		return r.intactFrom(r.data), f.tabled
	}
	// A corrupt length hides the later batches from a walk that starts at the front.
	back := r.chainStart(r.data)
	return append(r.intactFrom(r.data[:back]), r.intactFrom(r.data[back:])...), false
}

// intactFrom follows the lengths from the start of data, and copies the intact batches that have the entry's offsets.
func (r *row) intactFrom(data []byte) (batches []byte) {
	for {
		batch, rest, err := record.Next(data)
		if err != nil {
			return batches
		}
		if data = rest; r.spans(batch) && batch.Check() == nil {
			batches = append(batches, batch...)
		}
	}
}

func (r *row) spans(batch record.Batch) bool {
	return batch.BaseOffset() >= r.entry.FirstOffset && batch.BaseOffset() <= batch.LastOffset() && batch.LastOffset() <= r.entry.LastOffset
}

// chainStart returns the first position from which batches with consecutive offsets lead exactly to the end of the entry,
// or len(data). It computes no checksums, so its time is linear whatever the records contain.
func (r *row) chainStart(data []byte) int {
	first, bases := len(data), map[int]int64{len(data): r.entry.LastOffset + 1}
	for at := len(data) - record.HeaderBytes; at >= 0; at-- {
		batch := record.Batch(data[at:])
		if batch.Magic() != record.Magic || batch.SizeBytes() < record.HeaderBytes || !r.spans(batch) {
			continue
		}
		if next, found := bases[at+batch.SizeBytes()]; found && next == batch.LastOffset()+1 {
			first, bases[at] = at, batch.BaseOffset()
		}
	}
	return first
}

// announcedChecksum returns the checksum that data would have if every batch matched its own. Both are CRC-32C, which is
// linear, so replacing the covered bytes changes both checksums by the same bits.
func announcedChecksum(data []byte) (crc uint32) {
	for {
		batch, rest, err := record.Next(data)
		if err != nil {
			return crc32.Update(crc, castagnoli, data)
		}
		crc, data = crc32.Update(crc, castagnoli, batch)^batch.ComputeCRC()^batch.CRC(), rest
	}
}

// withBitCorrected returns a copy of data that differs in one bit and has the checksum, or nil.
func withBitCorrected(data []byte, crc uint32) []byte {
	difference, effect := crc32.Checksum(data, castagnoli)^crc, uint32(1)
	for bit := 8*len(data) - 1; bit >= 0; bit-- {
		if effect = effect>>1 ^ crc32.Castagnoli&-(effect&1); effect == difference {
			data = slices.Clone(data)
			data[bit/8] ^= 1 << (bit % 8)
			return data
		}
	}
	return nil
}
