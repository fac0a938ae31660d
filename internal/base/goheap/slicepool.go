package goheap

import (
	"math/bits"
	"sync"
)

// PooledBitsMax limits recycled slices to 1<<PooledBitsMax elements. Larger ones are allocated at their exact size.
const PooledBitsMax = 21

// SlicePool recycles slices whose size differs from one request to the next. A new slice for each request costs more than
// filling it: the runtime clears it, the kernel faults its pages in, and the collector runs every few requests.
//
// The spare capacity of a slice has the data of its earlier users, so clip a slice before handing it to other code.
// The zero value is ready.
type SlicePool[T any] struct {
	// Clear is for elements with pointers, which would otherwise keep their targets alive.
	Clear bool
	// classes has the slices of capacity 1<<i at index i. The collector frees the ones that are not in use.
	classes [PooledBitsMax + 1]sync.Pool
}

// Bytes is the pool that all users of byte slices share.
var Bytes SlicePool[byte]

// Grow moves data to a slice with a capacity of at least size and less than twice that, and recycles its old one.
func (p *SlicePool[T]) Grow(data []T, size int) []T {
	var larger []T
	if class := bits.Len(uint(size - 1)); class > PooledBitsMax {
		larger = make([]T, 0, size)
	} else if pooled, ok := p.classes[class].Get().(*[]T); ok {
		larger = *pooled
	} else {
		larger = make([]T, 0, 1<<class)
	}
	larger = append(larger, data...)
	p.Recycle(data)
	return larger
}

// Append is append for a slice from this pool, or nil.
func (p *SlicePool[T]) Append(data []T, element T) []T {
	const firstCapacity = 16
	if len(data) == cap(data) {
		data = p.Grow(data, max(2*len(data), firstCapacity))
	}
	return append(data, element)
}

// Recycle takes a slice that nothing refers to any more.
func (p *SlicePool[T]) Recycle(data []T) {
	if class := bits.TrailingZeros(uint(cap(data))); class <= PooledBitsMax && cap(data) == 1<<class {
		if p.Clear {
			clear(data)
		}
		p.classes[class].Put(new(data[:0]))
	}
}
