package httpapi

// Request bodies and response chunks use recycled buffers. A new buffer for each would cost more than its JSON does: the
// runtime clears it, the kernel faults its pages in, and the collector runs every few requests.

import (
	"math/bits"
	"sync"
)

// pooledBitsMax limits recycled buffers to 2 MiB. Larger ones are allocated at their exact size.
const pooledBitsMax = 21

// buffers has those of capacity 1<<i at index i. The collector frees the ones that are not in use.
var buffers [pooledBitsMax + 1]sync.Pool

// grow moves data to a buffer with a capacity of at least size and less than twice that, and recycles its old one.
func grow(data []byte, size int) []byte {
	var larger []byte
	if class := bits.Len(uint(size - 1)); class > pooledBitsMax {
		larger = make([]byte, 0, size)
	} else if pooled, ok := buffers[class].Get().(*[]byte); ok {
		larger = *pooled
	} else {
		larger = make([]byte, 0, 1<<class)
	}
	larger = append(larger, data...)
	recycle(data)
	return larger
}

// recycle takes a buffer that nothing refers to any more.
func recycle(data []byte) {
	if class := bits.TrailingZeros(uint(cap(data))); class <= pooledBitsMax && cap(data) == 1<<class {
		buffers[class].Put(new(data[:0]))
	}
}
