package store

import (
	"context"
	"fmt"
)

const (
	// cutByReset is the offset of a cut that ends every reader.
	cutByReset = -1
	// resetOffsetMax leaves room for more appends than any program can make.
	resetOffsetMax = 1 << 62
)

// Reset durably removes all records, and leaves an empty log whose next append gets the offset. That may lie anywhere from
// 0 to 2⁶², also below the old start. After a crash the log is either unchanged or reset.
//
// It waits for the appends in progress, and keeps the retention. Open iterators end with [ErrOutOfRange]. The context can
// cancel it only until it begins.
func (l *Log) Reset(ctx context.Context, offset int64) error {
	if offset < 0 || offset > resetOffsetMax {
		return fmt.Errorf("%w: cannot reset log %s to offset %d, which must be between 0 and %d", ErrInvalid, l.name, offset, int64(resetOffsetMax))
	}
	if err := l.enter(ctx, exclusive); err != nil {
		return err
	}
	defer l.gate.Release(exclusive)
	if err := l.log.Failure(); err != nil {
		return translate(err)
	}
	if err := l.prepareCut(ctx); err != nil {
		return err
	}
	if err := l.store.changes.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.store.changes.Release(1)
	l.floor.Store(l.start())
	if err := l.store.engine.ResetPlain(context.Background(), l.id, offset); err != nil {
		// The cause is not wrapped: ErrNoSpace would promise that nothing has changed.
		l.stop(fmt.Errorf("store: the reset of log %s is unfinished; close the store and open it again: %v", l.name, err))
		return l.err
	}
	l.recordCut(cutByReset, offset)
	return nil
}
