package queue

// A fetch that locks a few records of a large batch gets only those (Request.Excerpts). Otherwise a batch would be sent,
// decompressed and parsed once for each few jobs. The chunk keeps the indexes of the batches that are being handed out.
// If a batch cannot be indexed, for example because it is corrupt, it is sent whole.

import (
	"sync"

	"ringlog/broker/admission"
	"ringlog/group/share"
	"ringlog/record"
)

const (
	// excerptBytesMin is the size from which a batch is worth an index.
	excerptBytesMin = 1 << 10
	// indexedBytesMax bounds the decompressed size of an indexed batch, and indexBytesMax the memory of all indexes.
	indexedBytesMax, indexBytesMax = 8 << 20, 32 << 20
)

// chunkIndexes has the indexes of two neighbouring batches, because concurrent fetches cross from one to the next in any order.
type chunkIndexes struct {
	mu      sync.Mutex
	service *Service
	slots   [2]struct {
		// batchEnd identifies the batch by its end in the chunk, and is 0 for none. index is nil if it has failed.
		batchEnd int32
		index    *record.Index
	}
}

// index returns the index of batch i, or nil.
func (c *shareChunk) index(s *Service, i int) *record.Index {
	x := &c.indexes
	x.mu.Lock()
	defer x.mu.Unlock()
	slot := &x.slots[i%len(x.slots)]
	if slot.batchEnd == c.bounds[i+1] {
		return slot.index
	}
	if x.drop(i % len(x.slots)); s.indexBytes.Load() > indexBytesMax {
		return nil
	}
	batch := record.Batch(c.data[c.bounds[i]:c.bounds[i+1]])
	defer admission.AwaitDecompressor(batch).Release()
	x.service, slot.batchEnd = s, c.bounds[i+1]
	if index, err := record.NewIndex(batch, indexedBytesMax); err == nil {
		slot.index = index
		s.indexBytes.Add(int64(index.HeldBytes()))
	}
	return slot.index
}

// drop REQUIRES: mu is held, or the chunk has no other user.
func (x *chunkIndexes) drop(slot int) {
	if index := x.slots[slot].index; index != nil {
		x.service.indexBytes.Add(-int64(index.HeldBytes()))
	}
	x.slots[slot].batchEnd, x.slots[slot].index = 0, nil
}

// wantedExcerpt says that Records.Parts[part].Batches[slice] is a batch of a chunk, of which few records are locked.
type wantedExcerpt struct {
	part, slice int
	chunk       *shareChunk
	batch       int
}

// worthAnExcerpt reports whether that many records are at most half of batch i.
func (c *shareChunk) worthAnExcerpt(i int, records int64) bool {
	batch := record.Batch(c.data[c.bounds[i]:c.bounds[i+1]])
	return len(batch) >= excerptBytesMin && 2*records <= int64(batch.RecordCount())
}

// makeExcerpts replaces batches in the result. REQUIRES: no partition is locked.
func (f *shareFetch) makeExcerpts() {
	for _, wanted := range f.wantedExcerpts {
		part := &f.result.Parts[wanted.part]
		batch := excerptOf(wanted.chunk.index(f.service, wanted.batch), part.Acquired)
		// Uncompressed, the records may be larger than the whole batch.
		if saved := len(part.Batches[wanted.slice]) - len(batch); batch != nil && saved > 0 {
			part.Batches[wanted.slice] = batch
			part.Bytes -= saved
			f.result.Bytes -= saved
		}
	}
}

func excerptOf(index *record.Index, acquired []share.Acquired) record.Batch {
	if index == nil {
		return nil
	}
	excerpt := index.Excerpt()
	for _, a := range acquired {
		excerpt.Add(a.First, a.Last)
	}
	return excerpt.Batch()
}
