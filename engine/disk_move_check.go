package engine

import (
	"hash/crc32"

	"ringlog/engine/segment"
	"ringlog/record"
)

// checksumFrom is the position in a batch where its checksum begins to cover it.
const checksumFrom = 21

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// batchCheck verifies the checksums, offsets and leader epochs of consecutive batches that arrive in pieces of any size.
type batchCheck struct {
	next   int64           // offset after the last verified batch
	epochs []segment.Epoch // of the log, or nil
	header [record.HeaderBytes]byte
	seen   int // bytes of the current batch
	sum    uint32
}

// add takes the next bytes and reports whether all batches that are complete so far are intact.
func (c *batchCheck) add(data []byte) bool {
	header := record.Batch(c.header[:])
	for len(data) > 0 {
		if c.seen < len(header) {
			n := copy(header[c.seen:], data)
			if c.seen, data = c.seen+n, data[n:]; c.seen < len(header) {
				break
			}
			epoch := epochAt(c.epochs, c.next+1)
			if header.BaseOffset() != c.next || header.SizeBytes() < len(header) || header.Magic() != record.Magic || epoch >= 0 && epoch != header.LeaderEpoch() {
				return false
			}
			c.sum = crc32.Checksum(header[checksumFrom:], castagnoli)
		}
		n := min(header.SizeBytes()-c.seen, len(data))
		c.sum = crc32.Update(c.sum, castagnoli, data[:n])
		if c.seen, data = c.seen+n, data[n:]; c.seen == header.SizeBytes() {
			if c.sum != header.CRC() {
				return false
			}
			c.next, c.seen = header.LastOffset()+1, 0
		}
	}
	return true
}

func (c *batchCheck) atBoundary() bool { return c.seen == 0 }
