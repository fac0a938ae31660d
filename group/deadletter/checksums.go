package deadletter

import (
	"encoding/binary"
	"hash/crc32"

	"ringlog/group/share"
	"ringlog/record"
)

// checksums are the identities of a record that docs/internals/format/share.md defines. Letters store them, so they must not change.
type checksums struct {
	timestamp, whole uint32
	// copied is share.CopyChecksum.
	copied uint32

	// keyBytes and skipped describe the last key of the record or of a header.
	keyBytes int
	skipped  bool
	scratch  [8]byte
}

var zeros [4096]byte

func update(sum uint32, bytes []byte) uint32 { return crc32.Update(sum, crc32.IEEETable, bytes) }

func (c *checksums) encode(number int64) []byte {
	return binary.BigEndian.AppendUint64(c.scratch[:0], uint64(number))
}

func (c *checksums) begin(timestampMillis int64) {
	c.timestamp = update(0, c.encode(timestampMillis))
	c.whole = c.timestamp
}

func (c *checksums) add(p record.FieldPiece) {
	c.whole = update(c.whole, p.Bytes)
	isKey := p.Field == record.FieldKey || p.Field == record.FieldHeaderKey
	if isKey && p.At == 0 {
		const prefixBytes = 32 // decides the matter, and converts without an allocation
		c.keyBytes = max(p.Length, 0)
		c.skipped = p.Field == record.FieldHeaderKey && share.IsLetterHeader(string(p.Bytes[:min(len(p.Bytes), prefixBytes)]))
	}
	switch {
	case c.skipped:
		return
	case p.At == 0 && isKey:
		c.copied = update(c.copied, c.encode(int64(c.keyBytes)<<32))
	case p.At == 0 && p.Length > 0:
		// The value's length belongs before the key, where 0 stood in for it. A CRC is linear, so add the difference.
		difference := update(^uint32(0), c.encode(int64(p.Length)))
		for left := c.keyBytes; left > 0; left -= len(zeros) {
			difference = update(difference, zeros[:min(left, len(zeros))])
		}
		c.copied ^= ^difference
	}
	c.copied = update(c.copied, p.Bytes)
}
