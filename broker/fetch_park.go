package broker

import (
	"context"
	"math"

	"ringlog/engine"
)

// ParkedPartBytes is the memory that a ParkedFetch takes for each part.
const ParkedPartBytes = engine.ReadyWatchEntryBytes + 32

// ParkedFetch is a Fetch that waits for its first record in a fraction of the memory: it keeps only the request. Waiting
// this way costs a second pass over the parts, so it is for times when memory is short.
//
//	Fetch ──Park──▶ ParkedFetch ──Ready, or the caller's timeout──▶ Resume ──▶ Fetch, to be started
type ParkedFetch struct {
	broker *Broker
	watch  *engine.ReadyWatch // has the offsets
	parts  []parkedPart

	bytesMax                                           int
	skipRemoved, readCommitted, anyReplica, background bool
	rack                                               []byte
	done                                               func(*Fetch)
}

type parkedPart struct {
	topic                                              *Topic
	partition, leaderEpoch, lastFetchedEpoch, bytesMax int32
	noRedirect                                         bool
}

// Park takes the place of Start, and releases f. If a part has records, an error or other news, it returns nil and leaves
// f unchanged. It blocks as Start does. The caller must Close the result.
func (f *Fetch) Park(ctx context.Context) *ParkedFetch {
	watch := engine.NewReadyWatch(len(f.Parts), f.bound())
	stalled, _ := f.broker.stalledDisks()
	for _, part := range f.Parts { // a copy, because locate writes to it
		if part.Err == nil {
			log, err := f.locate(ctx, &part, stalled)
			if err == nil && !part.Diverges && !part.Redirected && watch.Add(log, part.Offset) {
				continue
			}
		}
		watch.Close()
		return nil
	}
	p := &ParkedFetch{
		broker: f.broker, watch: watch, parts: make([]parkedPart, len(f.Parts)), bytesMax: f.BytesMax,
		skipRemoved: f.SkipRemoved, readCommitted: f.ReadCommitted, anyReplica: f.AnyReplica, background: f.Background,
		rack: append([]byte(nil), f.rack...), done: f.Done,
	}
	for i := range f.Parts {
		part := &f.Parts[i]
		p.parts[i] = parkedPart{
			topic: part.Topic, partition: part.Partition, leaderEpoch: part.LeaderEpoch, lastFetchedEpoch: part.LastFetchedEpoch,
			bytesMax: int32(min(part.BytesMax, math.MaxInt32)), noRedirect: part.NoRedirect,
		}
	}
	f.Release()
	return p
}

// Ready gets a value when a part has records or an error, and after Cancel.
func (p *ParkedFetch) Ready() <-chan struct{} { return p.watch.Signaled() }

// Cancel ends the wait. Any goroutine may call it at any time.
func (p *ParkedFetch) Cancel() { p.watch.Signal() }

// Close stops watching the partitions.
func (p *ParkedFetch) Close() { p.watch.Close() }

// Resume returns a Fetch of the same request that does not wait. It looks the topics up again: after an election, the log
// may have been truncated and refilled, and only the check of the leader epoch tells the consumer.
func (p *ParkedFetch) Resume() *Fetch {
	f := p.broker.NewFetch()
	f.BytesMax, f.Done = p.bytesMax, p.done
	f.SkipRemoved, f.ReadCommitted, f.AnyReplica, f.Background = p.skipRemoved, p.readCommitted, p.anyReplica, p.background
	f.SetRack(p.rack)
	var topic *Topic
	for i, parked := range p.parts {
		if topic == nil || topic.ID != parked.topic.ID {
			topic = parked.topic // if it is deleted, its closed logs report that
			if current, err := p.broker.TopicByID(topic.ID); err == nil {
				topic = current
			}
		}
		*f.Add() = FetchPart{
			Topic: topic, Partition: parked.partition, Offset: p.watch.Offset(i), BytesMax: int(parked.bytesMax),
			LeaderEpoch: parked.leaderEpoch, LastFetchedEpoch: parked.lastFetchedEpoch, NoRedirect: parked.noRedirect,
		}
	}
	return f
}
