package mirror

import (
	"context"
	"sync/atomic"
)

// responseMemory counts the responses of one fetcher whose batches logs have not taken yet. It counts bytes, so that
// a few logs that wait for their disk do not hold up the others.
type responseMemory struct {
	bytes atomic.Int64
	freed chan struct{}
}

func newResponseMemory() *responseMemory { return &responseMemory{freed: make(chan struct{}, 1)} }

// hold counts a response until each of its holders has called release, which does not block.
func (m *responseMemory) hold(bytes, holders int) (release func()) {
	var left atomic.Int64
	if left.Store(int64(holders)); holders > 0 {
		m.bytes.Add(int64(bytes))
	}
	return func() {
		if left.Add(-1) > 0 {
			return
		}
		m.bytes.Add(-int64(bytes))
		select {
		case m.freed <- struct{}{}:
		default:
		}
	}
}

// await returns when at most bytesMax are held, or ctx has ended.
func (m *responseMemory) await(ctx context.Context, bytesMax int64) {
	for m.bytes.Load() > bytesMax && ctx.Err() == nil {
		select {
		case <-m.freed:
		case <-ctx.Done():
		}
	}
}
