package record

import (
	"crypto/sha256"
	"math"
)

// DecompressedBytesLimit is the most that the records of a stored batch grow to: the size of the largest batch that
// the format can hold uncompressed.
const DecompressedBytesLimit = math.MaxInt32

// skimKeyBytesMax is the longest key that Skim returns as it is.
const skimKeyBytesMax = windowBytes

// Skim is Reset for callers that need offsets, timestamps and keys only. It reads batches of up to
// DecompressedBytesLimit in constant memory. Of a record's value only nil or not nil is meaningful, its headers
// cannot be walked, and a key above 32 KiB is replaced by its SHA-256 digest.
func (r *Reader) Skim(batch Batch) {
	r.open(batch, DecompressedBytesLimit)
	r.skimming = true
}

// NextWithin is Next, except that a record of more than bytesMax bytes is read as by Skim. It also returns the
// record's encoded size.
func (r *Reader) NextWithin(bytesMax int) (size int, ok bool) {
	if r.err != nil || r.left == 0 {
		return 0, false
	}
	size, err := r.stream.nextLength()
	if err != nil {
		r.err = recordFailure(r.index, err)
		return 0, false
	}
	skimming := r.skimming
	r.skimming = skimming || size > bytesMax
	ok = r.Next()
	r.skimming = skimming
	return size, ok
}

// skim reads the next record without holding more of it than the window.
func (r *Reader) skim() error {
	size, err := r.stream.nextLength()
	if err != nil {
		return err
	}
	if size <= windowBytes {
		return r.parse()
	}
	if r.key == nil {
		r.key = make([]byte, 0, skimKeyBytesMax)
	}
	s := r.stream // a copy, so that a Reader can stay on the stack
	p := s.enter()
	p.key = r.key
	p.record(&r.record)
	r.stream = s
	return p.err
}

// keyField passes over the key. If p.key is not nil, it returns the key or its digest in that memory.
func (p *passage) keyField() []byte {
	if p.key == nil {
		return p.bytes()
	}
	length, ok := p.fieldLength()
	if !ok {
		return nil
	}
	key := p.key[:0]
	if length <= skimKeyBytesMax {
		p.pieces(length, func(piece []byte) error { key = append(key, piece...); return nil })
		return key
	}
	digest := sha256.New()
	p.pieces(length, func(piece []byte) error { _, err := digest.Write(piece); return err })
	return digest.Sum(key)
}
