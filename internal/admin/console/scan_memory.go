package console

import (
	"context"
	"errors"
	"math"

	"ringlog/internal/admission"
	"ringlog/record"
)

const (
	// freeRecordBytes is the largest record that a scan decompresses without request memory.
	freeRecordBytes = 1 << 20
	// windowFactor covers the reader's window while it grows, and the excerpts.
	windowFactor = 3
	// searchBytes covers the decoded key and value of one record, and an expression's values. A search takes no more
	// than one part in searchShare of the request memory, so that it cannot block producers.
	searchBytes, searchShare = 16 << 20, 8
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

// beginSearch waits for the working memory of a search.
func (m *scanMemory) beginSearch() error {
	if m.memory == nil {
		return nil
	}
	m.searchBytes = max(1, min(searchBytes, m.memory.Usage().LimitBytes/searchShare))
	return m.grow(0)
}

func (m *scanMemory) release() {
	if m.holding.Bytes() > 0 {
		m.memory.Give(&m.holding)
		m.recordBytes = 0
	}
}
