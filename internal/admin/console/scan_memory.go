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
)

var errScanMemory = errors.New("there is no request memory for a large record; try again")

// scanMemory is the request memory under which a scan decompresses large records.
type scanMemory struct {
	ctx         context.Context
	memory      *admission.Memory // nil during startup
	holding     admission.Holding
	recordBytes int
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
	if m.memory == nil || m.memory.Take(m.ctx, &m.holding, windowFactor*int64(recordBytes)) != nil {
		return errScanMemory
	}
	m.recordBytes = recordBytes
	return nil
}

func (m *scanMemory) release() {
	if m.recordBytes > 0 {
		m.memory.Give(&m.holding)
		m.recordBytes = 0
	}
}
