package tiering

import (
	"context"
	"sync/atomic"
	"time"

	"ringlog/broker/tier"
	"ringlog/engine"
	"ringlog/meta"
)

// remoteRestoreTimeout is how long a partly sent response waits for the store before its connection is closed.
const remoteRestoreTimeout = 10 * time.Second

// sliceID names Parts[part].Batches[slice].
type sliceID struct{ part, slice int }

// Chunks has the cached blocks that one fetch response uses.
type Chunks struct {
	service *Service
	chunks  map[sliceID]*tier.Chunk
	// restored holds the result of Restore until the next Lend, which is for the same slice.
	restored atomic.Pointer[tier.Chunk]
}

// NewChunks returns the state of a fetch that has read nothing.
func (s *Service) NewChunks() Chunks { return Chunks{service: s, chunks: map[sliceID]*tier.Chunk{}} }

// Part is what Chunks.Read has found in one partition.
type Part struct {
	Batches [][]byte
	Bytes   int
	Aborted []engine.AbortedTxn
}

// Read takes consecutive cached blocks for part i of the fetch. Only the first one can make it fail or wait.
func (r *Chunks) Read(i int, remote meta.RemoteLog, from int64, room, ahead int, skipRemoved bool) (part Part, err error) {
	if from < remote.Start {
		return part, engine.ErrOffsetOutOfRange
	}
	for offset, more := from, true; more; {
		chunk, err := r.service.Tier.Read(remote, offset, room, ahead)
		if part.Bytes > 0 && (err != nil || len(chunk.Batches) > room) {
			chunk.Release()
			break
		}
		if err != nil {
			return part, err
		}
		if skipRemoved && !chunk.SkipEmpty() && (chunk.Next < remote.End || part.Bytes > 0) {
			offset, more = chunk.Next, part.Bytes == 0
			chunk.Release()
			continue
		}
		for _, a := range chunk.Aborted {
			if part.Bytes == 0 || a.First >= offset { // the others overlap the previous chunk
				part.Aborted = append(part.Aborted, a)
			}
		}
		r.chunks[sliceID{i, len(part.Batches)}] = &chunk
		part.Batches, part.Bytes = append(part.Batches, chunk.Batches), part.Bytes+len(chunk.Batches)
		offset, room = chunk.Next, room-len(chunk.Batches)
		more = room >= len(chunk.Batches) && len(part.Batches) < ahead && offset < remote.End
	}
	return part, nil
}

// Return unpins all chunks. Lend pins one again.
func (r *Chunks) Return() {
	for _, chunk := range r.chunks {
		chunk.Release()
	}
}

// Release also unpins a restored chunk that was not lent.
func (r *Chunks) Release() {
	r.Return()
	if chunk := r.restored.Swap(nil); chunk != nil {
		chunk.Release()
	}
}

// Lend returns the batches of a slice, or nil if they have left the cache.
func (r *Chunks) Lend(part, slice int) []byte {
	if chunk := r.restored.Swap(nil); chunk != nil {
		r.chunks[sliceID{part, slice}] = chunk
	}
	if chunk := r.chunks[sliceID{part, slice}]; chunk.Retain() {
		return chunk.Batches
	}
	return nil
}

// Restore downloads batches again that left the cache while their response waited for the client.
func (r *Chunks) Restore(part, slice int, done func(error)) {
	released := *r.chunks[sliceID{part, slice}]
	go func() {
		ctx, cancel := context.WithTimeout(r.service.Closing, remoteRestoreTimeout)
		defer cancel()
		chunk, err := r.service.Tier.Reload(ctx, released)
		r.restored.Store(&chunk)
		done(err)
	}()
}
