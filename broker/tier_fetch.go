package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"ringlog/broker/internal/tiering"
	"ringlog/broker/tier"
	"ringlog/engine"
	"ringlog/internal/base/limits"
)

const (
	// remotePartsMax bounds the partitions that one fetch downloads for.
	remotePartsMax = 8
	// remoteAheadBlocks is the read-ahead that the remote parts of a fetch share. It also bounds the blocks of a response.
	remoteAheadBlocks = 8
	// remoteWaitMin is how long a fetch without local parts waits for the store, even if it asked for less.
	remoteWaitMin = 500 * time.Millisecond
)

// remoteFetch is the state of a fetch that has parts in tiered storage.
type remoteFetch struct {
	cancel    context.CancelFunc
	localDone chan struct{} // closed when the local read has ended or is abandoned
	tiering.Chunks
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
	unchecked := b.tiers.MayRegain(part.Topic, part.Partition, part.Offset, ends.Start) // first, so that start includes what the check has found
	start := b.tiers.LogStart(part.Topic, part.Partition, ends.Start)
	switch {
	case part.Topic.Partitions[part.Partition].Leader != b.options.NodeID || b.options.Cluster != nil && log.State().Role.Kind == engine.RoleFollower:
		part.Err = ErrNotLeader
	case part.Offset < start && (!unchecked || part.Offset < b.node.RemoteLog(part.Topic, part.Partition).Start):
		return false
	case part.Offset < start:
		part.Err = tiering.ErrRemoteUnchecked
	case b.tiers.Tier == nil:
		part.Err = tiering.ErrNoRemoteStore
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
	remote := &remoteFetch{cancel: cancel, Chunks: f.broker.tiers.NewChunks()}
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
	for loaded := f.broker.tiers.Tier.Loaded(); !f.readRemote(); loaded = f.broker.tiers.Tier.Loaded() {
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

func (f *Fetch) readRemotePart(i int) error {
	part := &f.Parts[i]
	remote := f.broker.node.RemoteLog(part.Topic, part.Partition)
	read, err := f.remote.Load().Read(i, remote, part.Offset, min(part.BytesMax, f.read.BytesMax), remoteAheadBlocks/len(f.remoteParts), f.SkipRemoved)
	if part.Batches, part.Bytes = read.Batches, read.Bytes; err == nil && f.ReadCommitted {
		part.Aborted, err = withRecords(read.Aborted, part.Batches)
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
