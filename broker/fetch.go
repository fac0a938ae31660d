package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/repairer"
	"ringlog/engine"
)

// FetchPart asks one partition for batches, and is answered in place.
type FetchPart struct {
	// Topic is nil when there is none; Err says why.
	Topic     *Topic
	Partition int32
	Offset    int64
	// LeaderEpoch is what the client takes the leader's epoch to be, or LeaderEpochAny.
	LeaderEpoch int32
	// LastFetchedEpoch is the epoch of the last batch that the client has, or
	// -1: the broker then tells whether the client's log runs apart from its own
	// (KIP-595).
	LastFetchedEpoch int32
	BytesMax         int
	// NoRedirect makes the leader serve the part even if a follower is in the consumer's rack.
	NoRedirect bool

	// Batches are whole batches in order, the first of which may begin below
	// Offset. Their memory stays until Fetch.Release.
	Batches [][]byte
	Bytes   int
	// Aborted are the aborted transactions that overlap Batches, with Fetch.ReadCommitted.
	Aborted []engine.AbortedTxn
	// HighWatermark, LastStable and Start are the partition's positions, -1 when Err
	// is not nil.
	HighWatermark int64
	LastStable    int64
	Start         int64
	// DivergingEpoch and DivergingEnd say where the client's log runs apart, when
	// Diverges is true.
	Diverges       bool
	DivergingEpoch int32
	DivergingEnd   int64
	// Withheld says that the part has no batches because the sources of its dead letters are not recorded yet.
	Withheld bool
	// Redirected says that the consumer should fetch from PreferredReplica, which is in its rack.
	Redirected       bool
	PreferredReplica int32
	Err              error
}

// Fetch reads batches of partitions and waits for them if need be. It is made by
// NewFetch, filled, started by Start, and given back by Release after Done. It
// belongs to the caller but for the time between Start and Done.
type Fetch struct {
	Parts []FetchPart
	// BytesMax bounds the whole answer, as fetch.max.bytes does; the first batch of the first non-empty partition
	// is returned whatever its size (KIP-74).
	BytesMax int
	// BytesMin are waited for, at most Wait.
	BytesMin int
	Wait     time.Duration
	// SkipRemoved hides the batches that only stand in for compacted records; see engine.Read.
	SkipRemoved bool
	// ReadCommitted stops at the last stable offset and lists aborted transactions.
	ReadCommitted bool
	// AnyReplica reads the committed records of this broker's replica, even if it is a follower that lags.
	AnyReplica bool
	// Background gives its disk reads the priority of background work.
	Background bool
	// Done is called once, on a shard's thread, in the goroutine of Start or in another one; it must
	// not block.
	Done func(*Fetch)

	broker   *Broker
	read     engine.Read
	rack     []byte
	partOf   []int       // of each part of read, its place in Parts
	readOf   []int       // of each of Parts, its place in read, or -1
	started  atomic.Bool // read is handed to the engine
	answered func(*engine.Read)

	// guarded says that dead letters are inspected before Done. internal prevents that, if no client gets their content,
	// and hides the fetch from the lag monitor.
	guarded, internal bool

	stall           stallWatch // used only with several disks
	answeredWatched func(*engine.Read)

	remoteParts []int // the places in Parts that tiered storage serves
	remote      atomic.Pointer[remoteFetch]
}

var fetches = sync.Pool{New: func() any {
	f := new(Fetch)
	f.answered, f.answeredWatched = f.readDone, f.watchedReadDone
	return f
}}

// NewFetch returns an empty fetch.
func (b *Broker) NewFetch() *Fetch {
	f := fetches.Get().(*Fetch)
	f.broker = b
	return f
}

// Add appends a part and returns it, to be filled before the next Add.
func (f *Fetch) Add() *FetchPart {
	f.Parts = append(f.Parts, FetchPart{LeaderEpoch: LeaderEpochAny, LastFetchedEpoch: -1})
	return &f.Parts[len(f.Parts)-1]
}

// Bytes returns the size of the batches of all parts. REQUIRES: Done was called.
func (f *Fetch) Bytes() (total int) {
	for i := range f.Parts {
		total += f.Parts[i].Bytes
	}
	return total
}

// Release gives back the memory of all batches and the fetch itself. REQUIRES:
// Done was called, or Start never was.
func (f *Fetch) Release() {
	if f.remoteParts != nil {
		f.remoteParts = nil
		f.remote.Swap(nil).Release()
	}
	if f.stall.abandoned {
		return
	}
	if f.started.Swap(false) {
		f.read.Release()
	}
	clear(f.Parts)
	for i := range f.read.Parts {
		f.read.Parts[i].Log = nil
	}
	f.Parts, f.partOf, f.readOf = f.Parts[:0], f.partOf[:0], f.readOf[:0]
	if cap(f.Parts) > partsPooledMax {
		f.Parts, f.partOf, f.readOf, f.read.Parts = nil, nil, nil, nil
	}
	f.BytesMax, f.BytesMin, f.Wait, f.SkipRemoved, f.ReadCommitted = 0, 0, 0, false, false
	f.Done, f.broker, f.rack = nil, nil, f.rack[:0]
	f.AnyReplica, f.Background, f.guarded, f.internal = false, false, false, false
	f.read.Parts, f.read.Done = f.read.Parts[:0], nil
	fetches.Put(f)
}

// Return gives the memory of all batches back before Release, of those before a slice for good: the
// others may not be looked at until Lend has brought them again. Return, Lend and Release are
// called by one goroutine at a time, after Done.
func (f *Fetch) Return(part, slice int) {
	if f.remoteParts != nil {
		f.remote.Load().Return()
	}
	if at, local := slices.BinarySearch(f.partOf, part); local {
		f.read.Return(at, slice)
	} else if len(f.partOf) > 0 {
		f.read.Return(at, 0)
	}
}

// Lend brings slice number slice of Parts[part].Batches back after Return, and returns it: it may lie elsewhere than
// before. nil says that it is not in memory any more, and has to be restored.
func (f *Fetch) Lend(part, slice int) []byte {
	at := f.readOf[part]
	if at < 0 {
		return f.remote.Load().Lend(part, slice)
	}
	if !f.read.Lend(at, slice) {
		return nil
	}
	return f.read.Parts[at].Batches[slice]
}

// Restore reads a slice that Lend did not find from disk again, and calls done once, by
// another goroutine, which it must not block. Release is not called before.
func (f *Fetch) Restore(part, slice int, done func(error)) {
	if f.readOf[part] < 0 {
		f.remote.Load().Restore(part, slice, done)
		return
	}
	f.broker.engine.Restore(&f.read, f.readOf[part], slice, done)
}

// Start begins the fetch. It does not block, unless a part has a
// LastFetchedEpoch: then the shard is asked first, within ctx.
func (f *Fetch) Start(ctx context.Context) {
	failed := false
	stalled, watched := f.broker.stalledDisks()
	for i := range f.Parts {
		part := &f.Parts[i]
		part.HighWatermark, part.LastStable, part.Start = -1, -1, -1
		f.readOf = append(f.readOf, -1)
		if part.Err != nil {
			failed = true
			continue
		}
		log, err := f.locate(ctx, part, stalled)
		if err != nil {
			part.Err = err
			part.countFetch()
			failed = true
			continue
		}
		if part.Diverges {
			failed = true // nothing to wait for: the client has to truncate first
		}
		if part.Redirected {
			ends := log.Frontiers()
			part.HighWatermark, part.LastStable, part.Start = ends.HighWatermark, ends.Stable, f.broker.tiers.PossibleLogStart(part.Topic, part.Partition, ends.Start)
			failed = true
			continue
		}
		if f.isRemote(part, log) {
			if failed = failed || part.Err != nil; part.Err == nil && !part.Diverges {
				f.remoteParts = append(f.remoteParts, i)
			}
			continue
		}
		read := f.addRead()
		read.Log, read.Offset, read.BytesMax, read.Bound = log, part.Offset, part.BytesMax, f.bound()
		if part.Diverges {
			read.BytesMax = 0
		}
		f.readOf[i] = len(f.partOf)
		f.partOf = append(f.partOf, i)
	}
	f.startReads(failed, watched)
}

// locate returns the log that serves a part, and notes in the part whether it is redirected or diverges.
func (f *Fetch) locate(ctx context.Context, part *FetchPart, stalled engine.DiskSet) (*engine.Log, error) {
	log, err := f.source(part)
	if stalled != 0 && err == nil && !part.Redirected && stalled.Has(log.Disk()) {
		err = errFetchStalled
	}
	if err == nil && part.LastFetchedEpoch >= 0 && part.Topic.Partitions[part.Partition].Leader == f.broker.options.NodeID {
		err = f.compareEpochs(ctx, part)
	}
	return log, err
}

func (f *Fetch) bound() engine.Bound {
	if f.ReadCommitted {
		return engine.BoundStable
	}
	return engine.BoundCommitted
}

func (f *Fetch) startReads(failed, watched bool) {
	if len(f.read.Parts) == 0 && f.remoteParts == nil {
		f.Done(f)
		return
	}
	f.read.BytesMax = min(f.BytesMax, f.broker.fetchBytesMax)
	f.read.Background = f.Background
	f.read.BytesMin, f.read.Wait = f.BytesMin, f.Wait
	if failed { // an error is told at once, with what the other partitions have
		f.read.BytesMin, f.read.Wait = 0, 0
	}
	f.read.Done, f.read.SkipRemoved = f.answered, f.SkipRemoved
	if f.remoteParts != nil {
		f.startRemote(failed, watched)
		return
	}
	if watched {
		f.watchRead()
	}
	f.started.Store(true)
	f.broker.engine.Read(&f.read)
}

// addRead appends a part to what the engine is asked for. It keeps the memory of
// the list of batches that the part had in an earlier life.
func (f *Fetch) addRead() *engine.ReadPart {
	parts := f.read.Parts
	if len(parts) < cap(parts) {
		parts = parts[:len(parts)+1]
	} else {
		parts = append(parts, engine.ReadPart{})
	}
	f.read.Parts = parts
	return &parts[len(parts)-1]
}

// Cancel makes a parked fetch answer now. One that comes while Start still runs may
// have no effect: who cannot exclude that calls it again after Start. REQUIRES:
// Release was not called.
func (f *Fetch) Cancel() {
	if remote := f.remote.Load(); remote != nil {
		remote.cancel()
	} else if f.started.Load() {
		f.broker.engine.Cancel(&f.read)
	}
}

func hasRecords(read *engine.Read) bool {
	for i := range read.Parts {
		if read.Parts[i].Bytes > 0 {
			return true
		}
	}
	return false
}

// readDone takes the engine's answer over.
func (f *Fetch) readDone(read *engine.Read) {
	outdated := !f.internal && hasRecords(read) && f.broker.mayLackMetadata()
	for i := range read.Parts {
		from, to := &read.Parts[i], &f.Parts[f.partOf[i]]
		err := from.Err
		if p := &to.Topic.Partitions[to.Partition]; err == nil && len(p.Gaps) > 0 {
			err = repairer.RejectGivenUp(from.Log, p, from.Batches...)
		}
		if f.ReadCommitted && err == nil {
			if to.Aborted, err = abortedIn(from); err == nil {
				err = f.broker.repair.Damage.RejectExposed(&to.Topic.Partitions[to.Partition], from, to.Aborted)
			}
		}
		if err != nil && f.isRemote(to, from.Log) {
			continue // deleted locally since Start: the next fetch reads it from tiered storage
		}
		start := f.broker.tiers.PossibleLogStart(to.Topic, to.Partition, from.Frontiers.Start)
		if f.beyondReplica(to, from) || outdated && from.Bytes > 0 && mayOutrunMetadata(from.Log) {
			err = ErrNotLeader
		}
		if errors.Is(err, engine.ErrOffsetOutOfRange) && from.Offset > from.Frontiers.HighWatermark && from.Offset <= from.Frontiers.Next {
			// The client knows of records that are appended and not yet
			// committed (it produced with acks=0, or read them from a leader
			// that failed): they are about to become readable, so there is
			// nothing to reset.
			err = nil
		}
		if err != nil {
			if !f.internal && errors.Is(err, engine.ErrOffsetOutOfRange) && from.Offset < from.Frontiers.Start {
				f.broker.lag.Fell(from.Log.ID(), from.Offset, start)
			}
			to.Err = err
			to.countFetch()
			continue
		}
		if !f.internal {
			f.broker.lag.OutOfRangeFetches.Read(from.Log.ID(), from.Offset)
		}
		if !to.Diverges {
			to.Batches, to.Bytes = from.Batches, from.Bytes
		}
		to.countFetch()
		to.HighWatermark, to.Start = from.Frontiers.HighWatermark, start
		to.LastStable = from.Frontiers.Stable
	}
	f.countRack()
	f.finish()
}

// compareEpochs finds out whether the client's log, which ends at the part's offset
// with a batch of LastFetchedEpoch, runs apart from this one (KIP-595).
func (f *Fetch) compareEpochs(ctx context.Context, part *FetchPart) error {
	epoch, end, err := f.broker.EpochEnd(ctx, part.Topic, part.Partition, part.LeaderEpoch, part.LastFetchedEpoch)
	if err != nil {
		return err
	}
	if epoch < 0 || end < 0 {
		return ErrOffsetOutOfRange
	}
	if epoch < part.LastFetchedEpoch || end < part.Offset {
		part.Diverges, part.DivergingEpoch, part.DivergingEnd = true, epoch, end
	}
	return nil
}
