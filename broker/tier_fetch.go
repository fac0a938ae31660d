package broker

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"ringlog/engine"
	"ringlog/internal/base/limits"
	"ringlog/internal/tier"
)

const (
	// remotePartsMax bounds the partitions that one fetch downloads for.
	remotePartsMax = 8
	// remoteAheadBlocks is the read-ahead that the remote parts of a fetch share. It also bounds the blocks of a response.
	remoteAheadBlocks = 8
	// remoteWaitMin is how long a fetch without local parts waits for the store, even if it asked for less.
	remoteWaitMin = 500 * time.Millisecond
	// remoteRestoreTimeout is how long a partly sent response waits for the store before its connection is closed.
	remoteRestoreTimeout = 10 * time.Second
)

// sliceID names Parts[part].Batches[slice].
type sliceID struct{ part, slice int }

// remoteFetch is the state of a fetch that has parts in tiered storage.
type remoteFetch struct {
	cancel    context.CancelFunc
	localDone chan struct{} // closed when the local read has ended or is abandoned
	chunks    map[sliceID]*tier.Chunk
	// restored holds the result of Restore until the next Lend, which is for the same slice.
	restored atomic.Pointer[tier.Chunk]
}

// isRemote reports whether a part's offset is only in tiered storage, and then sets its positions. Followers
// do not serve such offsets: their metadata may be older than their log's start.
func (f *Fetch) isRemote(part *FetchPart, log *engine.Log) bool {
	if !part.Topic.Config.Tier.Enabled {
		return false
	}
	b, ends := f.broker, log.Frontiers()
	if part.Offset >= ends.Start {
		return false
	}
	unchecked := b.mayRegain(part.Topic, part.Partition, part.Offset, ends.Start) // first, so that start includes what the check has found
	start := b.LogStart(part.Topic, part.Partition, ends.Start)
	switch {
	case part.Topic.Partitions[part.Partition].Leader != b.options.NodeID || b.options.Cluster != nil && log.State().Role.Kind == engine.RoleFollower:
		part.Err = ErrNotLeader
	case part.Offset < start && (!unchecked || part.Offset < b.node.RemoteLog(part.Topic.local(), part.Partition).Start):
		return false
	case part.Offset < start:
		part.Err = errRemoteUnchecked
	case b.tier == nil:
		part.Err = errNoRemoteStore
	default:
		part.HighWatermark, part.LastStable, part.Start = ends.HighWatermark, ends.Stable, start
	}
	return true
}

// startRemote starts the local read, and a goroutine that responds as soon as either tier has a result.
func (f *Fetch) startRemote(failed, watched bool) {
	wait := f.read.Wait
	if len(f.read.Parts) == 0 && !failed {
		wait = max(wait, remoteWaitMin)
	}
	ctx, cancel := context.WithTimeout(f.broker.closing, wait)
	remote := &remoteFetch{cancel: cancel, chunks: map[sliceID]*tier.Chunk{}}
	f.remote.Store(remote)
	if len(f.read.Parts) > 0 {
		remote.localDone = make(chan struct{})
		f.read.Done = func(*engine.Read) { close(remote.localDone) }
		if watched {
			f.watchRead()
		}
		f.started.Store(true)
		f.broker.engine.Read(&f.read)
	}
	go func() {
		defer cancel()
		f.awaitRemote(ctx, remote.localDone)
		if remote.localDone != nil {
			f.broker.engine.Cancel(&f.read)
			<-remote.localDone
		}
		if f.fitRemote(); f.stall.abandoned {
			f.finish()
		} else {
			f.readDone(&f.read)
		}
	}()
}

func (f *Fetch) awaitRemote(ctx context.Context, localDone <-chan struct{}) {
	for loaded := f.broker.tier.Loaded(); !f.readRemote(); loaded = f.broker.tier.Loaded() {
		select {
		case <-loaded:
		case <-localDone:
			return
		case <-ctx.Done():
			return
		}
	}
}

// readRemote fills remote parts from the cache and reports whether any has a result.
func (f *Fetch) readRemote() (ready bool) {
	active := 0
	for _, i := range f.remoteParts {
		part := &f.Parts[i]
		err := f.readRemotePart(i)
		if !errors.Is(err, tier.ErrPending) {
			part.Err, ready = err, true
		}
		if part.Err != nil {
			part.HighWatermark, part.LastStable, part.Start = -1, -1, -1
		} else if active++; active == remotePartsMax {
			limits.TierFetchPartitions.CountIf(i != f.remoteParts[len(f.remoteParts)-1])
			break
		}
	}
	return ready
}

// readRemotePart takes consecutive cached blocks. Only the first one can make it fail or wait.
func (f *Fetch) readRemotePart(i int) (err error) {
	part := &f.Parts[i]
	remote := f.broker.node.RemoteLog(part.Topic.local(), part.Partition)
	if part.Offset < remote.Start {
		return ErrOffsetOutOfRange
	}
	room, ahead := min(part.BytesMax, f.read.BytesMax), remoteAheadBlocks/len(f.remoteParts)
	var aborted []engine.AbortedTxn
	for offset, more := part.Offset, true; more; {
		chunk, err := f.broker.tier.Read(remote, offset, room, ahead)
		if part.Bytes > 0 && (err != nil || len(chunk.Batches) > room) {
			chunk.Release()
			break
		}
		if err != nil {
			return err
		}
		if f.SkipRemoved && !chunk.SkipEmpty() && (chunk.Next < remote.End || part.Bytes > 0) {
			offset, more = chunk.Next, part.Bytes == 0
			chunk.Release()
			continue
		}
		for _, a := range chunk.Aborted {
			if part.Bytes == 0 || a.First >= offset { // the others overlap the previous chunk
				aborted = append(aborted, a)
			}
		}
		f.remote.Load().chunks[sliceID{i, len(part.Batches)}] = &chunk
		part.Batches, part.Bytes = append(part.Batches, chunk.Batches), part.Bytes+len(chunk.Batches)
		offset, room = chunk.Next, room-len(chunk.Batches)
		more = room >= len(chunk.Batches) && len(part.Batches) < ahead && offset < remote.End
	}
	if f.ReadCommitted {
		part.Aborted, err = withRecords(aborted, part.Batches)
	}
	return err
}

// fitRemote drops the remote results that exceed the limits, except in the first non-empty part (KIP-74).
func (f *Fetch) fitRemote() {
	room, first := f.read.BytesMax, slices.IndexFunc(f.Parts, func(p FetchPart) bool { return p.Bytes > 0 })
	for i := range f.partOf {
		if bytes := f.read.Parts[i].Bytes; bytes > 0 {
			room, first = room-bytes, min(first, f.partOf[i])
		}
	}
	for _, i := range f.remoteParts {
		part := &f.Parts[i]
		if i != first && part.Bytes > min(room, part.BytesMax) {
			part.Batches, part.Bytes, part.Aborted = nil, 0, nil
		}
		room -= part.Bytes
		part.countFetch()
	}
}

func (r *remoteFetch) returnChunks() {
	for _, chunk := range r.chunks {
		chunk.Release()
	}
}

func (r *remoteFetch) release() {
	r.returnChunks()
	if chunk := r.restored.Swap(nil); chunk != nil {
		chunk.Release()
	}
}

func (r *remoteFetch) lend(part, slice int) []byte {
	if chunk := r.restored.Swap(nil); chunk != nil {
		r.chunks[sliceID{part, slice}] = chunk
	}
	if chunk := r.chunks[sliceID{part, slice}]; chunk.Retain() {
		return chunk.Batches
	}
	return nil
}

// restoreRemote downloads batches again that left the cache while their response waited for the client.
func (f *Fetch) restoreRemote(part, slice int, done func(error)) {
	b, remote := f.broker, f.remote.Load()
	released := *remote.chunks[sliceID{part, slice}]
	go func() {
		ctx, cancel := context.WithTimeout(b.closing, remoteRestoreTimeout)
		defer cancel()
		chunk, err := b.tier.Reload(ctx, released)
		remote.restored.Store(&chunk)
		done(err)
	}()
}
