package clientmetrics

import (
	"bytes"
	"errors"
	"runtime"
	"slices"
	"sync"

	"ringlog/record"
)

// quickBytesMax bounds what TryPush decompresses.
const quickBytesMax = 32 << 10

var zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}

var (
	// decoders bounds the memory and the cores that payloads take at a time.
	decoders = make(chan struct{}, min(max(1, runtime.GOMAXPROCS(0)/4), 4))
	buffers  = sync.Pool{New: func() any { return new([]byte) }}
)

// decode releases the slot in decoders that the caller has taken.
func (c *Conn) decode(p Push, source *budget) (values, error) {
	defer func() { <-decoders }()
	if source.exhausted(p.Now) { // by the pushes that were queued before this one
		return values{}, ErrThrottled
	}
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	plain, err := record.Decompress((*buffer)[:0], p.Codec, p.Payload, int64(p.BytesMax))
	if err != nil {
		c.charge(source, p.Now, p.BytesMax) // it may have failed at the very end
		if errors.Is(err, record.ErrDecompressedTooLarge) {
			return values{}, ErrTooLarge
		}
		return values{}, ErrPayload
	}
	*buffer = plain
	c.charge(source, p.Now, max(len(plain), len(p.Payload)))
	return decodeOTLP(plain)
}

// TryPush accepts a small, regular push without waiting, so an event loop may call it. If it returns false, the caller
// must call Push.
func (c *Conn) TryPush(p Push) bool {
	// Other codecs decode blocks of megabytes at once, and each zstd frame can demand a new window.
	cheap := p.Codec == record.CodecNone || p.Codec == record.CodecZstd && bytes.Count(p.Payload, zstdMagic) == 1
	if !cheap || len(p.Payload) == 0 || !c.mu.TryLock() {
		return false
	}
	defer c.mu.Unlock()
	in := c.instance
	if in == nil || in.id != p.Instance || !in.subscribed || !slices.Equal(in.assignedFrom.stored, p.Subscriptions) || c.exhausted(in.source, p.Now) {
		return false
	}
	next := *in
	if p.BytesMax = min(p.BytesMax, quickBytesMax); next.accept(p) != nil {
		return false
	}
	select {
	case decoders <- struct{}{}:
	default:
		return false
	}
	decoded, err := c.decode(p, in.source)
	if err != nil {
		return false
	}
	c.charge(in.source, p.Now, requestBytes)
	next.values, next.pushedAt, next.pushed = decoded, p.Now, true
	*in = next
	return true
}
