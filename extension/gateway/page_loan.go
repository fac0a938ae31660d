package gateway

// The records of Log.Read belong to the caller, so each page is a new allocation of about a megabyte. The HTTP frontend
// is done with a page when it has encoded it, and borrows recycled memory instead. The batches are still copied out of
// the engine, whose memory a slow client must not hold.

import (
	"bytes"
	"context"
	"slices"

	"ringlog/extension"
	"ringlog/internal/base/goheap"
)

// ReadBorrowed is Read for a caller that keeps nothing of the page's records after use has returned.
func (s httpSession) ReadBorrowed(ctx context.Context, request extension.ReadRequest, use func(extension.Page) error) error {
	return s.readWith(ctx, request, new(pageLoan), use)
}

var recordSlices = goheap.SlicePool[extension.Record]{Clear: true}

// pageLoan is the recycled memory of one page at a time. It belongs to the goroutine that reads. With a nil loan, the
// methods allocate memory that the reader may keep.
type pageLoan struct {
	batches []byte // nil if another node sent them
	records []extension.Record
}

// join copies the batches of a fetch. It ends the loan of the previous page.
func (l *pageLoan) join(batches [][]byte, size int) []byte {
	if l == nil || size == 0 {
		return bytes.Join(batches, nil)
	}
	l.release()
	l.batches = goheap.Bytes.Grow(nil, size)
	for _, batch := range batches {
		l.batches = append(l.batches, batch...)
	}
	return slices.Clip(l.batches)
}

// appendRecord adds to the records of the page.
func (l *pageLoan) appendRecord(records []extension.Record, r extension.Record) []extension.Record {
	if l == nil {
		return append(records, r)
	}
	l.records = recordSlices.Append(records, r)
	return l.records
}

// spareBytes is the memory that the page holds without using it.
func (l *pageLoan) spareBytes() int {
	if l == nil {
		return 0
	}
	return cap(l.batches) - len(l.batches) + recordOverhead*(cap(l.records)-len(l.records))
}

// release recycles the memory of the page. The loan can then serve another.
func (l *pageLoan) release() {
	if l != nil {
		goheap.Bytes.Recycle(l.batches)
		recordSlices.Recycle(l.records)
		*l = pageLoan{}
	}
}
