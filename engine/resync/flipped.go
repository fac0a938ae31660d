package resync

import (
	"hash/crc32"
	"math/bits"

	"ringlog/record"
)

// Where the fields of a batch lie that its checksum does not cover, and what it covers (docs/internals/format/record-batch.md).
const (
	lengthAt  = 8
	magicAt   = 16
	crcAt     = 17
	coveredAt = 21
)

// flipped looks at a damaged batch that may as well be torn: in a reused file, whose unwritten sectors hold older records, which have no
// mark of their own, or where a length that has changed reaches into space that was never used. But a batch that is whole when one bit of it is
// turned round was written whole. That a torn one looks like this is as likely as one in 2^32 for each of its bits, unless the older batch there
// was the same but for that bit: then one is fenced that nobody was told of. It is damage, if the log goes on where it ends.
func (s *Search) flipped() (to Place, ok bool, err error) {
	r := s.Open() // whose memory is the collector's: this is rare
	view, err := r.View(s.From.Position, record.HeaderBytes, s.known.Position)
	if err != nil || len(view) < record.HeaderBytes {
		return to, false, err
	}
	header := record.Batch(append([]byte(nil), view[:record.HeaderBytes]...))
	// An offset below the segment's own may be an older batch's, and whole.
	offsetBits := bits.OnesCount64(uint64(header.BaseOffset() ^ s.From.Offset))
	if offsetBits > 0 && header.BaseOffset() < s.Segment {
		return to, false, nil
	}
	changed := offsetBits + bits.OnesCount8(header[magicAt]^record.Magic)
	if changed > 1 {
		return to, false, nil
	}
	if to, ok, err = s.wholeBut(r, header, 1-changed); err != nil || ok || changed > 0 {
		return to, ok, err
	}
	for bit := range 31 { // of the length, which is not negative
		at, mask := lengthAt+3-bit/8, byte(1)<<(bit%8)
		header[at] ^= mask
		if to, ok, err = s.wholeBut(r, header, 0); err != nil || ok {
			return to, ok, err
		}
		header[at] ^= mask
	}
	return to, false, nil
}

// wholeBut says whether the batch that has header, and so its length, is whole but for so many bits, none or one, and the log goes on
// where it ends.
func (s *Search) wholeBut(r Reader, header record.Batch, changed int) (to Place, ok bool, err error) {
	size := int64(header.SizeBytes())
	to.Position = s.From.Position + size
	if size < record.HeaderBytes || size > flippedBytesMax || to.Position > s.known.Position {
		return to, false, nil
	}
	if changed == 0 { // the offset where it ends is right, so what is there can be asked first
		to.Offset = s.From.Offset + header.LastOffset() - header.BaseOffset() + 1
		if _, named, err := s.named(to); err != nil || !named && !s.elsewhere(to) {
			return to, false, err
		}
	}
	view, err := r.View(s.From.Position, int(size), s.known.Position)
	if err != nil || int64(len(view)) < size {
		return to, false, err
	}
	difference := crc32.Checksum(view[coveredAt:size], castagnoli) ^ header.CRC()
	switch {
	case difference == 0:
	case changed == 0:
		return to, false, nil
	case bits.OnesCount32(difference) > 1: // else it is a bit of the checksum
		at, mask := flippedBit(difference, int(size)-coveredAt)
		if mask == 0 {
			return to, false, nil
		}
		if at += coveredAt; at < len(header) {
			header[at] ^= mask
		}
	}
	to.Offset = s.From.Offset + header.LastOffset() - header.BaseOffset() + 1
	if s.elsewhere(to) {
		return to, true, nil
	}
	end, err := s.chain(to)
	return to, end.Position > to.Position, err
}

// elsewhere says that the log goes on behind this place in the next segment, or in the commit journal, or is known to have ended here.
func (s *Search) elsewhere(to Place) bool {
	return to == s.end || to == s.known || s.Journal > s.From.Offset && to.Offset == s.Journal
}

// flippedBytesMax bounds the batches that are looked at so closely.
const flippedBytesMax = 16 << 20

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	// byTop finds the entry of that table by its highest byte, which no two share.
	byTop = func() (byTop [256]byte) {
		for i, entry := range castagnoli {
			byTop[entry>>24] = byte(i)
		}
		return byTop
	}()
)

// flippedBit returns which bit of size bytes changes their checksum by difference: the byte, and the bit in it, which is 0 when there is none.
// A checksum is linear, so the difference is that of a single bit with zeros around it. It is turned back byte by byte,
// from the last one on.
func flippedBit(difference uint32, size int) (at int, mask byte) {
	for at = size - 1; at >= 0; at-- {
		last := byTop[difference>>24]
		rest := difference ^ castagnoli[last]
		if rest == 0 && bits.OnesCount8(last) == 1 {
			return at, last
		}
		difference = rest<<8 | uint32(last)
	}
	return 0, 0
}
