package main

import "github.com/twmb/franz-go/pkg/kgo"

const (
	// recycledBytesMax is the largest record whose memory is reused. Allocation is a small part of a larger one's cost.
	recycledBytesMax = 512
	// bundleRecords are handed over at once, so that the two goroutines seldom synchronize.
	bundleRecords = 256
)

// recycler returns acknowledged records to the goroutine that reads lines. Allocating and collecting a record and its
// value for each short line would otherwise be the largest cost of produce. Without spare, it only allocates.
type recycler struct {
	spare chan []*kgo.Record
	// taking belongs to the caller of take, and filling to the caller of put. The padding keeps them in different cache lines.
	taking  []*kgo.Record
	_       [64]byte
	filling []*kgo.Record
}

func newRecycler() recycler {
	return recycler{spare: make(chan []*kgo.Record, produceBufferRecords/bundleRecords)}
}

// take returns a record without a partition, whose value is a copy of text and is never null.
func (r *recycler) take(text []byte) *kgo.Record {
	if len(r.taking) == 0 {
		select {
		case r.taking = <-r.spare:
		default:
			return &kgo.Record{Partition: -1, Value: append([]byte{}, text...)}
		}
	}
	record := r.taking[0]
	r.taking = r.taking[1:]
	value := record.Value[:0]
	*record = kgo.Record{Partition: -1}
	record.Value = append(value, text...)
	return record
}

// put takes a record from take that the client has finished with.
func (r *recycler) put(record *kgo.Record) {
	if r.spare == nil || record.Value == nil || len(record.Key)+cap(record.Value) > recycledBytesMax {
		return
	}
	if r.filling == nil {
		r.filling = make([]*kgo.Record, 0, bundleRecords)
	}
	r.filling = append(r.filling, record)
	if len(r.filling) < bundleRecords {
		return
	}
	select {
	case r.spare <- r.filling:
	default:
	}
	r.filling = nil
}
