package store

import (
	"sync"

	"ringlog/engine"
	"ringlog/record"
)

const (
	// positionInterval is the most records that a point read parses.
	positionInterval = 16
	// These are the heap of a position, and of a batch's entry without its positions.
	positionBytes, positionEntryBytes = 8, 128
)

// positionBytes is the limit of the positionCache.
func (o Options) positionBytes() int64 { return o.MemoryBytes / 64 }

// positionCache remembers where records begin in the batches that point reads have used. It holds no data and needs no
// invalidation, because the key has the batch's checksum. It is emptied when it is full: a miss only parses one batch.
type positionCache struct {
	mutex   sync.Mutex
	batches map[batchKey][]record.Position
	bytes   int64
}

type batchKey struct {
	log        engine.LogID
	baseOffset int64
	crc, size  uint32
}

// of returns the position after each positionInterval records of a batch.
func (c *positionCache) of(log engine.LogID, batch record.Batch, bytesMax int64) []record.Position {
	key := batchKey{log, batch.BaseOffset(), batch.CRC(), uint32(len(batch))}
	c.mutex.Lock()
	positions, found := c.batches[key]
	c.mutex.Unlock()
	if found {
		return positions
	}
	positions = findPositions(batch)
	bytes := positionEntryBytes + positionBytes*int64(cap(positions))
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.batches == nil || c.bytes+bytes > bytesMax {
		c.batches, c.bytes = map[batchKey][]record.Position{}, 0
	}
	c.batches[key] = positions
	c.bytes += bytes
	return positions
}

// findPositions stops at a malformed record, which the read that reaches it reports.
func findPositions(batch record.Batch) []record.Position {
	positions := make([]record.Position, 0, min(max(int(batch.RecordCount()), 0), len(batch))/positionInterval)
	var reader record.Reader
	defer reader.Close()
	reader.Reset(batch)
	for count := 1; reader.Next(); count++ {
		if count%positionInterval == 0 {
			positions = append(positions, reader.Position())
		}
	}
	return positions
}
