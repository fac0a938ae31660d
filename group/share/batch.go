package share

import (
	"sort"

	"ringlog/internal/base/planted"
)

// Batch describes a record batch of the log.
type Batch struct {
	First, Last  int64
	MaxTimestamp int64
	Epoch        int32
	// Skip says that the batch has nothing to deliver: it is a marker, aborted or empty.
	Skip bool
	// Empty says that the batch only stands in for removed records.
	Empty bool
	// Holes are the lost offsets between the previous batch and the first record of this one.
	Holes []Hole
	// Records lists the records if there are gaps between them, and always with Settings.Ordered. Otherwise it is nil.
	Records []Record
}

// Record is a record of a Batch.
type Record struct {
	Offset int64
	// Key is a hash of the key. A record without a key has 0 and is not ordered.
	Key uint64
}

// span returns the first range of consecutive records at or after offset.
func (b *Batch) span(offset int64) (first, last int64, key uint64, ok bool) {
	if b.Skip && !planted.DeliverAborted.On() || offset > b.Last {
		return 0, 0, 0, false
	}
	if b.Records == nil {
		return max(offset, b.First), b.Last, 0, true
	}
	i := sort.Search(len(b.Records), func(i int) bool { return b.Records[i].Offset >= offset })
	if i == len(b.Records) {
		return 0, 0, 0, false
	}
	return b.Records[i].Offset, b.Records[i].Offset, b.Records[i].Key, true
}
