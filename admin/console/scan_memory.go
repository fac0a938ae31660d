package console

import (
	"context"
	"errors"
	"math"
	"time"

	"ringlog/broker/admission"
	"ringlog/internal/base/pacing"
	"ringlog/record"
)

const (
	// freeRecordBytes is the largest record that a scan decompresses without request memory.
	freeRecordBytes = 1 << 20
	// windowFactor covers the reader's window while it grows, and the excerpts.
	windowFactor = 3
	// searchBytes covers the decoded key and value of one record, and an expression's values.
	searchBytes = 16 << 20
	// Searches run one at a time if together they would take more than one part in searchShare of the request memory.
	searchShare = 4
	searchRetry = 10 * time.Millisecond
)

var errScanMemory = errors.New("there is no request memory for a search or a large record; try again")

// scanMemory is the request memory under which a scan decodes records and decompresses large ones.
type scanMemory struct {
	ctx         context.Context
	memory      *admission.Memory // nil during startup
	holding     admission.Holding
	recordBytes int
	searchBytes int64
}

// within returns the size of the largest record of batch that may be read.
func (m *scanMemory) within(batch record.Batch) int {
	if batch.Codec() == record.CodecNone {
		return math.MaxInt
	}
	return max(m.recordBytes, freeRecordBytes)
}

// grow waits for the memory of a record. It at least doubles, because each call makes the scan decode its batch again.
func (m *scanMemory) grow(recordBytes int) error {
	recordBytes = max(recordBytes, 2*m.recordBytes)
	m.release()
	if m.memory == nil || m.memory.Take(m.ctx, &m.holding, m.searchBytes+windowFactor*int64(recordBytes)) != nil {
		return errScanMemory
	}
	m.recordBytes = recordBytes
	return nil
}

// beginSearch waits for the working memory of a search. It stays out of the queue, where producers would wait behind it.
func (m *scanMemory) beginSearch() error {
	if m.memory == nil {
		return nil
	}
	m.searchBytes = min(searchBytes, m.memory.Usage().LimitBytes)
	for !m.memory.Grow(&m.holding, m.searchBytes) {
		if pacing.Sleep(m.ctx, searchRetry) != nil {
			return errScanMemory
		}
	}
	return nil
}

// slotsPerSearch returns how many of the scansMax slots for searches one of them takes.
func (m *scanMemory) slotsPerSearch() int64 {
	if m.memory != nil && scansMax*searchBytes > m.memory.Usage().LimitBytes/searchShare {
		return scansMax
	}
	return 1
}

func (m *scanMemory) release() {
	if m.holding.Bytes() > 0 {
		m.memory.Give(&m.holding)
		m.recordBytes = 0
	}
}
