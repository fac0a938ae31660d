package console

import (
	"context"
	"errors"

	"ringlog/broker/admission"
)

// These budgets are separate from request memory, because a scan waits for that while its result is reserved.
const (
	pageMemoryBytes     = 32 << 20
	searchMemoryBytes   = 20 << 20
	downloadMemoryBytes = 4 * downloadBytesMax
)

var errResultMemory = errors.New("too many pages of records or downloads are in progress; try again")

// resultMemory is what one request holds for the records of its scan.
type resultMemory struct {
	memory  *admission.Memory
	holding admission.Holding
}

// reserve waits for the memory of the largest result that q can have. It replaces an earlier reservation.
func (m *resultMemory) reserve(ctx context.Context, q *scanRequest) error {
	m.release()
	oneEach := len(q.Parts) * (perRecord + q.KeyBytes + q.ValueBytes + headersMax*(perHeader+2*headerBytesMax))
	if q.Search != nil && !q.WholeHeaders {
		oneEach += len(q.Parts) * summaryBytesMax
	}
	if m.memory.Take(ctx, &m.holding, int64(min(q.Limit*oneEach, q.Budget/keptShare+oneEach))) != nil {
		return errResultMemory
	}
	return nil
}

// shrink gives back what the results do not need.
func (m *resultMemory) shrink(results []scanResult) {
	size := 1
	for i := range results {
		for j := range results[i].Records {
			size += results[i].Records[j].bytes()
		}
	}
	m.memory.Resize(&m.holding, int64(size))
}

func (m *resultMemory) release() { m.memory.Give(&m.holding) }
