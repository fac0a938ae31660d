package extension

// The outboxes of a protocol copy messages into pooled batches. The smallest size is always available, and a batch
// grows past it only while the protocol's budget lasts. Nobody waits for the budget: when stuck clients hold all of it,
// the others send smaller batches.

import (
	"math/bits"
	"sync"
	"sync/atomic"
)

const (
	// The capacity of a batch is batchBytesMin, doubled up to batchDoublings times.
	batchBytesMin  = 4 << 10
	batchDoublings = 4
	batchBytesMax  = batchBytesMin << batchDoublings
	// batchBudgetBytes bounds the capacity of a protocol's batches above batchBytesMin.
	batchBudgetBytes = 16 << 20
)

// batchPools has a pool for each capacity, so that an idle connection keeps no batch.
var batchPools [batchDoublings + 1]sync.Pool

// doublingsFor returns the index of the smallest capacity that holds bytes, which must be positive.
func doublingsFor(bytes int) int { return bits.Len(uint(bytes-1) / batchBytesMin) }

type batchBudget struct{ used atomic.Int64 }

// grow returns a batch with the contents of old and room for more bytes, and frees old if that is another one. old may
// be nil. It returns nil, and leaves old as it is, if such a batch is too large or over the budget.
func (b *batchBudget) grow(old *[]byte, more int) *[]byte {
	var contents []byte
	if old != nil {
		contents = *old
	}
	bytes := len(contents) + more
	if bytes <= cap(contents) {
		return old
	}
	if bytes > batchBytesMax {
		return nil
	}
	doublings := doublingsFor(bytes)
	capacity := batchBytesMin << doublings
	if capacity > batchBytesMin && b.used.Add(int64(capacity)) > batchBudgetBytes {
		b.used.Add(-int64(capacity))
		return nil
	}
	batch, pooled := batchPools[doublings].Get().(*[]byte)
	if !pooled {
		batch = new(make([]byte, 0, capacity))
	}
	*batch = append(*batch, contents...)
	b.free(old)
	return batch
}

// free takes back a batch, which may be nil.
func (b *batchBudget) free(batch *[]byte) {
	if batch == nil {
		return
	}
	capacity := cap(*batch)
	if capacity > batchBytesMin {
		b.used.Add(-int64(capacity))
	}
	*batch = (*batch)[:0]
	batchPools[doublingsFor(capacity)].Put(batch)
}
