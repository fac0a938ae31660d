package tier

import (
	"context"

	"ringlog/buffer"
	"ringlog/engine"
)

// Chunk is one or more whole batches and the aborted transactions that overlap them.
type Chunk struct {
	// Batches lie in the cache's memory. They must not be modified, or read after Release.
	Batches []byte
	Aborted []engine.AbortedTxn
	// Next is the offset after Batches.
	Next int64

	memory  *buffer.Buffer // nil when released
	weak    buffer.Weak
	key     string
	block   block
	skipped int // bytes of the block before Batches
}

// Release lets the cache reuse the memory. It may be repeated.
func (c *Chunk) Release() {
	if c.memory != nil {
		c.memory.Release()
		c.memory = nil
	}
}

// Retain undoes Release, unless the memory has been reused.
func (c *Chunk) Retain() bool {
	if c.memory == nil {
		c.memory = c.weak.Retain()
	}
	return c.memory != nil
}

// SkipEmpty shortens the chunk to its first run of batches that have records, because several clients cannot decode
// others. If there is none, it leaves the last batch and returns false.
func (c *Chunk) SkipEmpty() (found bool) {
	from, to := 0, 0
	for batch := range batches(c.Batches) {
		if batch.RecordCount() == 0 && found {
			break
		}
		if !found {
			from = to
		}
		found, to, c.Next = batch.RecordCount() > 0, to+len(batch), batch.LastOffset()+1
	}
	c.Batches, c.skipped = c.Batches[from:to], c.skipped+from
	return found
}

// Reload returns a copy of a released chunk that is in memory again.
func (t *Tier) Reload(ctx context.Context, c Chunk) (_ Chunk, err error) {
	if c.memory, err = t.awaitBlock(ctx, c.key, c.block); err == nil {
		c.weak, c.Batches = c.memory.Weak(), c.memory.Bytes()[c.skipped:][:len(c.Batches)]
	}
	return c, err
}
