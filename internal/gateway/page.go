package gateway

import (
	"bytes"
	"math"
	"slices"
	"time"

	"ringlog/extension"
	"ringlog/record"
)

const (
	// The heap that a decoded record and header take beside their bytes, and its bound for a page.
	recordOverhead, headerOverhead = 112, 48
	pageOverheadMax                = 2 << 20
)

type abortedTransaction struct{ ProducerID, FirstOffset int64 }

// pageSize is what a page counts against the fetch quota and against request memory.
type pageSize struct {
	payload, heap int
	// oversized is the size of the compressed record that exceeded inflatedMax and left the page empty, or 0.
	oversized int
}

// pageLimits bound a page. inflatedMax is the largest record that may be decompressed into memory.
type pageLimits struct{ bytesMax, recordsMax, inflatedMax int }

// decodePage returns the visible records of a fetch. The page is valid up to page.Next even with an error.
func decodePage(response message[fetchResult], limits pageLimits) (page extension.Page, size pageSize, err error) {
	result := &response.Body
	page = extension.Page{Next: result.Offset, Start: result.Start, HighWatermark: result.HighWatermark}
	batches, err := splitBatches(response.batches)
	if err != nil {
		return page, size, err
	}
	for _, batch := range batches {
		size.heap += len(batch)
	}
	reader, overhead := record.Reader{DecompressedBytesMax: record.DecompressedBytesLimit}, 0
	defer reader.Close()
	for _, batch := range batches {
		if err := batch.Check(); err != nil {
			return page, size, err
		}
		if !result.aborts(batch) && !batch.Control() {
			compressed, keptMax := batch.Codec() != record.CodecNone, math.MaxInt
			if compressed {
				keptMax = limits.inflatedMax
			}
			for reader.Reset(batch); ; {
				encoded, ok := reader.NextWithin(keptMax)
				if !ok {
					break
				}
				stored := reader.Record()
				if stored.Offset < page.Next {
					continue
				}
				if encoded > keptMax {
					if len(page.Records) == 0 {
						page.Next, size.oversized = stored.Offset, encoded
					}
					return page, size, nil
				}
				r := ownRecord(stored, compressed)
				payload, extra := recordBytes(&r), recordOverhead+headerOverhead*len(r.Headers)
				if n := len(page.Records); n > 0 && (n == limits.recordsMax || size.payload+payload > limits.bytesMax || overhead+extra > pageOverheadMax) {
					return page, size, nil
				}
				size.payload, size.heap, overhead = size.payload+payload, size.heap+payload+extra, overhead+extra
				page.Records, page.Next = append(page.Records, r), r.Offset+1
			}
			if err := reader.Err(); err != nil {
				return page, size, err
			}
		}
		page.Next = max(page.Next, batch.LastOffset()+1)
	}
	return page, size, nil
}

// aborts reports whether the next batch belongs to an aborted transaction, and forgets that at its marker.
func (r *fetchResult) aborts(batch record.Batch) bool {
	for i, a := range r.Aborted {
		if batch.Transactional() && a.ProducerID == batch.ProducerID() && a.FirstOffset <= batch.LastOffset() {
			if batch.Control() {
				r.Aborted = slices.Delete(r.Aborted, i, i+1)
			}
			return true
		}
	}
	return false
}

// ownRecord copies the fields of a decompressed record, which the reader overwrites.
func ownRecord(stored *record.Record, compressed bool) extension.Record {
	own := func(field []byte) []byte {
		if compressed {
			return bytes.Clone(field)
		}
		return field
	}
	r := extension.Record{Key: own(stored.Key), Value: own(stored.Value), Timestamp: time.UnixMilli(stored.Timestamp), Offset: stored.Offset}
	for headers := stored.Headers(); len(r.Headers) < stored.HeaderCount; {
		h, _ := headers.Next()
		r.Headers = append(r.Headers, record.Header{Key: own(h.Key), Value: own(h.Value)})
	}
	return r
}
