package queue

import (
	"context"
	"slices"
	"sort"
	"sync/atomic"

	"ringlog/broker/admission"
	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/group/share"
	"ringlog/internal/base/goheap"
	"ringlog/meta"
	"ringlog/record"
)

const (
	// shareReadBytes is how much is read at a time for new records. Several fetches take their records from one read,
	// which keeps reads sequential for the engine's read-ahead.
	shareReadBytes = 1 << 20
	// shareSmallReadBytes is the size of reads for redeliveries, and of a partition's first read while the caches are full.
	shareSmallReadBytes = 64 << 10
	// shareCachedBytesMax bounds the caches of all share-partitions.
	shareCachedBytesMax = 32 << 20
	// shareListedRecordsMax bounds the records that a chunk lists individually.
	shareListedRecordsMax = 50_000
)

// shareChunk is an immutable copy of consecutive batches, shared by a cache and the responses that use it.
type shareChunk struct {
	// from is the offset that was read. The log has no records between it and the end that batches lack.
	from    int64
	batches []share.Batch
	// data[bounds[i]:bounds[i+1]] is batch i.
	data   []byte
	bounds []int32
	// listed is the number of share.Records in batches.
	listed int
	// sourcesIndex is the index of metadata that lists the sources of its dead letters, or 0 if it was not inspected.
	sourcesIndex uint64
	refs         atomic.Int32
	indexes      chunkIndexes
}

var largeShareChunks goheap.FreeList[shareChunk]

func newShareChunk(from int64, bytes int) (c *shareChunk) {
	if bytes > shareReadBytes/4 && bytes <= shareReadBytes {
		if c = largeShareChunks.Get(); c.data == nil {
			c.data = make([]byte, 0, shareReadBytes)
		}
	} else {
		c = &shareChunk{data: make([]byte, 0, bytes)}
	}
	c.from, c.bounds = from, append(c.bounds, 0)
	c.refs.Store(1)
	return c
}

func (c *shareChunk) release() {
	if c.refs.Add(-1) > 0 {
		return
	}
	for slot := range c.indexes.slots {
		c.indexes.drop(slot)
	}
	if cap(c.data) == shareReadBytes {
		clear(c.batches)
		c.batches, c.data, c.bounds, c.listed = c.batches[:0], c.data[:0], c.bounds[:0], 0
		largeShareChunks.Put(c)
	}
}

func (c *shareChunk) heldBytes() int64 { return int64(cap(c.data) + 84*cap(c.batches) + 16*c.listed) }

func (c *shareChunk) last() int64 { return c.batches[len(c.batches)-1].Last }

// shareSizes is the mean bytes of a record and of a batch in a partition's last read.
type shareSizes struct{ record, batch int64 }

func (c *shareChunk) sizes() shareSizes {
	bytes := int64(len(c.data))
	return shareSizes{record: bytes / (c.last() - c.batches[0].First + 1), batch: bytes / int64(len(c.batches))}
}

// readBytes returns the size of a read for the whole batches that hold so many records.
func (s shareSizes) readBytes(records int64) int {
	if s.record == 0 {
		return shareSmallReadBytes
	}
	return int(min(max(records*s.record+s.batch-1, shareSmallReadBytes/4), shareReadBytes))
}

// add copies and describes a batch, and reports whether the chunk has room for another.
func (c *shareChunk) add(batch record.Batch, aborted []engine.AbortedTxn, keys bool) (more bool, err error) {
	b := share.Batch{First: batch.BaseOffset(), Last: batch.LastOffset(), MaxTimestamp: batch.MaxTimestamp(), Epoch: batch.LeaderEpoch()}
	if b.Last < c.from {
		return true, nil
	}
	b.Empty = batch.RecordCount() == 0 && !batch.Control()
	if isGapBatch(batch) {
		b.Holes = []share.Hole{{First: b.First, Last: b.Last}}
	}
	b.Skip = batch.Control() || batch.RecordCount() == 0 || batch.Transactional() && slices.ContainsFunc(aborted, func(a engine.AbortedTxn) bool {
		return a.ProducerID == batch.ProducerID() && a.First <= b.First && b.First <= a.Last
	})
	if !b.Skip && (keys || int64(batch.RecordCount()) != b.Last-b.First+1) {
		if err := c.list(batch, &b, keys); err != nil {
			return false, err
		}
	}
	if !b.Skip {
		c.data = append(c.data, batch...)
	}
	c.batches, c.bounds = append(c.batches, b), append(c.bounds, int32(len(c.data)))
	return c.listed < shareListedRecordsMax, nil
}

// list fills b.Records. If there are too many, b ends early and a later read describes the rest.
func (c *shareChunk) list(batch record.Batch, b *share.Batch, keys bool) error {
	defer admission.AwaitDecompressor(batch).Release()
	var reader record.Reader
	defer reader.Close()
	for reader.Skim(batch); c.listed < shareListedRecordsMax && reader.Next(); {
		r := reader.Record()
		if r.Offset < c.from {
			continue
		}
		listed := share.Record{Offset: r.Offset}
		if keys && r.Key != nil {
			listed.Key = share.HashKey(r.Key)
		}
		b.Records = append(b.Records, listed)
		if c.listed++; c.listed == shareListedRecordsMax {
			b.Last = r.Offset
		}
	}
	b.Skip = len(b.Records) == 0
	return reader.Err()
}

// fetchNow reads from either tier without waiting for new records, and withholds no dead letters. The caller releases the result.
func (s *Service) fetchNow(ctx context.Context, topic *node.Topic, partition int32, offset int64, bytesMax int) ReadResult {
	return s.host.Read(ctx, Read{Topic: topic, Partition: partition, Offset: offset, BytesMax: bytesMax, SkipRemoved: true, Internal: true})
}

// readChunk returns the batches from offset on, or nil if there are none to be had at the moment.
func (s *Service) readChunk(ctx context.Context, topic *node.Topic, partition int32, offset int64, bytesMax int, config *meta.ShareGroupConfig) (*shareChunk, error) {
	// SkipRemoved would hide the gap batches.
	part := s.host.Read(ctx, Read{Topic: topic, Partition: partition, Offset: offset, BytesMax: bytesMax, ReadCommitted: config.ReadCommitted})
	defer part.Release()
	if part.Err != nil || len(part.Batches) == 0 {
		return nil, part.Err
	}
	c := newShareChunk(offset, part.Bytes)
	if part.Guarded {
		c.sourcesIndex = s.Image().Index
	}
	_, _, err := node.VisitAll(part.Batches, offset, func(batch record.Batch) (bool, error) { return c.add(batch, part.Aborted, config.Ordered) })
	if len(c.batches) == 0 {
		c.release()
		return nil, err
	}
	if !topic.Config.Compact {
		c.markHoles(topic.Config.MirroredBelow)
	}
	return c, nil // the next read begins at the batch that failed
}

// shareCache has the last read for new records and the last one for redeliveries.
type shareCache [2]*shareChunk

const (
	cacheAhead = iota
	cacheRetry
)

// find returns the first batch that ends at or after offset, if a chunk covers that offset.
func (cache *shareCache) find(offset int64) (c *shareChunk, batch int) {
	for _, c := range cache {
		if c != nil && c.from <= offset && offset <= c.last() {
			return c, sort.Search(len(c.batches), func(i int) bool { return c.batches[i].Last >= offset })
		}
	}
	return nil, 0
}

// put replaces a chunk and takes over the reference to c, which may be nil.
func (cache *shareCache) put(s *Service, slot int, c *shareChunk) {
	if old := cache[slot]; old != nil {
		s.cachedBytes.Add(-old.heldBytes())
		old.release()
	}
	if cache[slot] = c; c != nil {
		s.cachedBytes.Add(c.heldBytes())
	}
}

func (cache *shareCache) drop(s *Service) {
	cache.put(s, cacheAhead, nil)
	cache.put(s, cacheRetry, nil)
}

// shrink keeps only what later fetches can use, within the budget. next is the first new offset.
func (cache *shareCache) shrink(s *Service, next int64) {
	if s.cachedBytes.Load() > shareCachedBytesMax {
		cache.drop(s)
	} else if ahead := cache[cacheAhead]; ahead != nil && ahead.last() < next {
		cache.put(s, cacheAhead, nil)
	}
}
