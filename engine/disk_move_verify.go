package engine

import (
	"fmt"
	"hash/crc32"

	"ringlog/engine/disk"
)

// writtenChunk is one write to the target that has not been read back yet.
type writtenChunk struct {
	position int64
	bytes    int
	sum      uint32
}

// readBack compares the open file on the target with what was written to it. The source is deleted after the move, so
// a write that the disk has lost or misplaced must not go unnoticed.
func (m *dirMove) readBack(j *job, name string) error {
	for _, chunk := range m.unverified {
		if len(m.buffers[0]) < chunk.bytes {
			m.buffers[0] = disk.AlignedBytes(chunk.bytes)
		}
		data := m.buffers[0][:chunk.bytes]
		if err := m.on(j, &m.target, func(j *job) error { return j.readPieces(m.target.file, data, chunk.position) }); err != nil {
			return err
		}
		var sum uint32
		if err := j.offloadIfLarge(data, func() { sum = crc32.Checksum(data, castagnoli) }); err != nil {
			return err
		}
		if sum != chunk.sum {
			return fmt.Errorf("%w: the target disk returns other data than was written to %s at %d", ErrUnreadable, m.futurePath(name), chunk.position)
		}
	}
	return nil
}
