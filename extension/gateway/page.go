package gateway

import (
	"math"
	"slices"
	"time"

	"ringlog/broker/admission"
	"ringlog/extension"
	"ringlog/record"
)

const (
	// The heap that a decoded record and header take beside their bytes, and its bound for a page.
	recordOverhead, headerOverhead = 112, 48
	pageOverheadMax                = 2 << 20
)

type abortedTransaction struct{ ProducerID, FirstOffset int64 }

// pageLimits bound a page beyond its first record. recordsMax may be 0.
type pageLimits struct {
	bytesMax, recordsMax int
	// oneEpoch ends the page before a batch of another leader epoch.
	oneEpoch bool
	// probeOnly makes a read fail with errBacklog instead of fetching what a probe has withheld.
	probeOnly bool
}

// pageDecoder decodes one fetch. It charges each record to request memory before it allocates it, and never waits for
// that memory.
type pageDecoder struct {
	pageLimits
	memory  *admission.Memory // nil in process
	holding *admission.Holding
	loan    *pageLoan // nil if the reader keeps the page

	// page is valid up to page.Next even after an error.
	page extension.Page
	// payload counts against the fetch quota. fetched and decoded count against request memory; overhead is part of decoded.
	payload, fetched, decoded, overhead int
	// needed is the request memory for lack of which the page ends, or 0.
	needed int
	// epoch is the extension.Lineage.Epoch that follows the current batch.
	epoch int32
}

// decode fills the page with the visible records of a fetch.
func (d *pageDecoder) decode(response message[fetchResult]) error {
	result := &response.Body
	d.page = extension.Page{Next: result.Offset, Start: result.Start, HighWatermark: result.HighWatermark}
	d.page.Lineage.Epoch = result.Epoch
	batches, err := splitBatches(response.batches)
	if err != nil {
		return err
	}
	for _, batch := range batches {
		d.fetched += len(batch)
	}
	for _, batch := range batches {
		if err := batch.Check(); err != nil {
			return err
		}
		d.epoch = batch.LeaderEpoch() + 1
		if d.oneEpoch && len(d.page.Records) > 0 && d.epoch != d.page.Lineage.Epoch {
			return nil
		}
		if !result.aborts(batch) && !batch.Control() {
			if complete, err := d.addBatch(batch); !complete {
				return err
			}
		}
		d.advance(batch.LastOffset() + 1)
	}
	return nil
}

// advance moves the end of the page forward to an offset in or just after the current batch.
func (d *pageDecoder) advance(next int64) {
	if next > d.page.Next {
		d.page.Next, d.page.Lineage.Epoch = next, d.epoch
	}
}

func (d *pageDecoder) addBatch(batch record.Batch) (complete bool, err error) {
	defer admission.AwaitDecompressor(batch).Release()
	reader := record.Reader{DecompressedBytesMax: record.DecompressedBytesLimit}
	defer reader.Close()
	compressed, inflatedMax := batch.Codec() != record.CodecNone, math.MaxInt
	if compressed && d.memory != nil {
		inflatedMax = max(pageBytesMax, int(d.holding.Bytes())/inflatedFactor)
	}
	for reader.Reset(batch); ; {
		encoded, ok := reader.NextWithin(inflatedMax)
		switch stored := reader.Record(); {
		case !ok:
			return reader.Err() == nil, reader.Err()
		case stored.Offset < d.page.Next:
		case encoded > inflatedMax:
			d.advance(stored.Offset)
			d.needed = inflatedFactor * encoded
			return false, nil
		case !d.add(stored, encoded, compressed):
			return false, nil
		}
	}
}

// add returns false if the page ends before the record.
func (d *pageDecoder) add(stored *record.Record, encoded int, compressed bool) bool {
	overhead, copied := recordOverhead+headerOverhead*stored.HeaderCount, 0
	if n := len(d.page.Records); n > 0 && (n == d.recordsMax || d.payload+encoded > d.bytesMax || d.overhead+overhead > pageOverheadMax) {
		return false
	}
	if compressed {
		copied = encoded
	}
	if !d.charge(overhead + copied) {
		d.advance(stored.Offset)
		return false
	}
	d.payload, d.overhead = d.payload+encoded, d.overhead+overhead
	d.page.Records = d.loan.appendRecord(d.page.Records, ownRecord(stored, copied))
	d.advance(stored.Offset + 1)
	return true
}

func (d *pageDecoder) charge(bytes int) bool {
	total := int64(d.fetched + d.decoded + bytes)
	if d.memory != nil && total > max(admission.SmallBytes, d.holding.Bytes()) && !d.memory.Grow(d.holding, total+admission.SmallBytes) {
		// A batch that exceeds request memory stays readable, by one request at a time.
		if total = min(total, max(d.memory.Usage().LimitBytes, int64(d.decoded+bytes))); total > d.holding.Bytes() {
			d.needed = int(total)
			return false
		}
	}
	d.decoded += bytes
	return true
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

// ownRecord copies the fields of a decompressed record of that size, which the reader overwrites. With size 0 they stay
// in the batch.
func ownRecord(stored *record.Record, size int) extension.Record {
	copies := make([]byte, 0, size)
	own := func(field []byte) []byte {
		if size == 0 || field == nil {
			return field
		}
		copies = append(copies, field...)
		return slices.Clip(copies[len(copies)-len(field):])
	}
	r := extension.Record{Key: own(stored.Key), Value: own(stored.Value), Timestamp: time.UnixMilli(stored.Timestamp), Offset: stored.Offset}
	r.Headers = slices.Grow(r.Headers, stored.HeaderCount)
	for headers := stored.Headers(); len(r.Headers) < stored.HeaderCount; {
		h, _ := headers.Next()
		r.Headers = append(r.Headers, record.Header{Key: own(h.Key), Value: own(h.Value)})
	}
	return r
}
