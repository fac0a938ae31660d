package record

import (
	"crypto/sha256"
	"fmt"
)

// DigestAt returns a SHA-256 digest of the timestamp, key and value of the record at an offset, or the zero value if
// the batch has none there. It does not depend on the codec or the other records. Like Skim, it takes constant memory.
func (b Batch) DigestAt(offset int64) (sum [sha256.Size]byte, err error) {
	var r Reader
	defer r.Close()
	if r.Skim(b); r.err != nil {
		return sum, r.err
	}
	for index := range r.left {
		if _, err := r.stream.nextLength(); err != nil {
			return sum, recordFailure(index, err)
		}
		p := r.stream.enter()
		p.byte() // attributes
		timestamp := b.recordTimestamp(p.varlong())
		found := b.BaseOffset()+int64(p.varint()) == offset
		if found {
			sum = p.digest(timestamp)
		}
		if p.pieces(p.left, nil); p.err != nil {
			return [sha256.Size]byte{}, recordFailure(index, p.err)
		}
		if found {
			break
		}
	}
	return sum, nil
}

// digest passes over the key and the value.
func (p *passage) digest(timestamp int64) [sha256.Size]byte {
	hash := sha256.New()
	fmt.Fprintln(hash, timestamp)
	for range 2 {
		length, _ := p.fieldLength()
		fmt.Fprintln(hash, max(length, -1))
		p.pieces(length, func(piece []byte) error { _, err := hash.Write(piece); return err })
	}
	return [sha256.Size]byte(hash.Sum(nil))
}
