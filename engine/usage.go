package engine

import (
	"sync/atomic"

	"ringlog/record"
)

// Usage is what a log was given since it was opened, and what it holds: for metrics, which look at thousands of
// logs at a time and must not ask their shards.
type Usage struct {
	Batches, Records, Bytes int64 // total that got an offset; a truncation takes nothing back
	CopiedBytes             int64 // total appended as a follower, which Bytes leaves out
	StoredBytes             int64 // of all segments, without prepared space, as in LogStatus
}

// usage is Usage while the shard counts.
type usage struct {
	batches, records, bytes, copied, stored atomic.Int64
	retained                                atomic.Pointer[RetentionOutcome]
}

// Usage returns what the log was given and holds. Safe for use by any goroutine.
func (l *Log) Usage() Usage {
	return Usage{Batches: l.usage.batches.Load(), Records: l.usage.records.Load(), Bytes: l.usage.bytes.Load(), CopiedBytes: l.usage.copied.Load(), StoredBytes: l.usage.stored.Load()}
}

// took counts a batch that got its place.
func (u *usage) took(batch record.Batch) {
	u.batches.Add(1)
	u.records.Add(int64(batch.RecordCount()))
	u.bytes.Add(int64(len(batch)))
	u.stored.Add(int64(len(batch)))
}

// noteStored counts what the segments hold, after others took their place.
func (l *Log) noteStored() {
	stored := int64(0)
	for _, f := range l.segments {
		stored += f.Bytes
	}
	l.usage.stored.Store(stored)
}
