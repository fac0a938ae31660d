package store

import (
	"context"
	"errors"
	"fmt"

	"ringlog/engine"
)

// anyOffset makes submit append wherever the log ends.
const anyOffset = -1

// AppendAt is like [Log.Append], but appends only if the first record gets the offset. Otherwise it returns
// [ErrConflict]. Appends that are not yet durable count, so repeating a call whose context has ended never appends twice.
//
// It returns ErrConflict only when those appends have completed. The caller can then read at the offset to see whose
// records are there.
func (l *Log) AppendAt(ctx context.Context, offset int64, records ...[]byte) error {
	if offset < 0 {
		return fmt.Errorf("%w: offset %d of an append to log %s is negative", ErrInvalid, offset, l.name)
	}
	p, err := l.submit(ctx, nil, offset, records)
	if err == nil {
		_, err = p.Wait(ctx)
	}
	if !errors.Is(err, engine.ErrOffsetConflict) {
		return err
	}
	if err := l.awaitAppends(ctx); err != nil {
		return err
	}
	_, end := l.Offsets()
	return fmt.Errorf("%w: cannot append at offset %d of log %s, which now ends at %d", ErrConflict, offset, l.name, end)
}

// awaitAppends returns when the appends that have an offset are readable.
func (l *Log) awaitAppends(ctx context.Context) error {
	if l.end.Load() == l.log.Frontiers().Next {
		return nil
	}
	if err := l.enter(ctx, exclusive); err != nil {
		return err
	}
	defer l.gate.Release(exclusive)
	return translate(l.log.Failure())
}
