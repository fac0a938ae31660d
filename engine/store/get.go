package store

// A point read copies one record out of the engine's memory, where batches are verified when they come from the device.
// It wakes the engine's thread only if the batch is not there, or the engine is busy.

import (
	"cmp"
	"context"
	"errors"

	"ringlog/record"
)

// Get returns the record at an offset, or [ErrOutOfRange] if the log has none there: see [Log.Offsets].
func (l *Log) Get(ctx context.Context, offset int64) (Record, error) {
	for {
		if err := l.enter(ctx, 1); err != nil {
			return Record{}, err
		}
		if start, end := l.Offsets(); offset < start || offset >= end {
			defer l.leave()
			return Record{}, l.outOfRange(offset)
		}
		value, err := l.copyValue(ctx, offset, l.leave)
		if err != nil {
			return Record{}, err
		} else if value != nil {
			return Record{offset, value}, nil
		}
		if err := l.log.Failure(); err != nil { // the start would never move
			return Record{}, translate(err)
		}
	}
}

// copyValue returns the value of a record, or nil after startMoveWait. It calls released as withBatches does.
func (l *Log) copyValue(ctx context.Context, offset int64, released func()) (value []byte, err error) {
	if batch, memory := l.store.engine.CachedBatch(l.log, offset); memory != nil {
		defer released()
		defer memory.Release()
		return l.valueIn(batch, offset)
	}
	err = l.withBatches(ctx, offset, 1, released, func(batches [][]byte) (err error) {
		value, err = l.valueIn(batches[0], offset) // a read of one byte returns one batch
		return err
	})
	return value, err
}

// valueIn returns a copy of the value at offset.
func (l *Log) valueIn(batch record.Batch, offset int64) ([]byte, error) {
	var reader record.Reader
	defer reader.Close()
	reader.Reset(batch)
	if index := offset - batch.BaseOffset(); index >= positionInterval {
		positions := l.store.positions.of(l.id, batch, l.store.options.positionBytes())
		if i := index/positionInterval - 1; i < int64(len(positions)) {
			reader.SkipTo(positions[i])
		}
	}
	for reader.Next() {
		if r := reader.Record(); r.Offset == offset {
			return append([]byte{}, r.Value...), nil
		}
	}
	return nil, l.corrupt(offset, cmp.Or(reader.Err(), errors.New("its batch has no such record")))
}
