package store

// An iterator copies batches out of the engine and holds nothing while the caller has a record, so the loop's body may
// block or call any method.

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/record"
)

// An iterator fetches its first record alone. Further fetches grow between these sizes.
const fetchBytesMin, fetchBytesMax = 4 << 10, 256 << 10

// oneRecord is the size of a fetch that returns a value instead of batches.
const oneRecord = 0

// startMoveWait is how long a fetch waits while the engine makes a start above it durable. It then returns nothing.
const startMoveWait = 100 * time.Millisecond

// A Record is one entry of a log.
type Record struct {
	Offset int64
	// Value belongs to the caller, who may keep and change it. It shares an allocation with its neighbors, so copy it to
	// keep a few records of many for long.
	Value []byte
}

// Read returns the records from an offset up to the end that the log has when the loop begins, or to which it is
// truncated meanwhile. From the end, there are none.
// Breaking after the first record costs as little as [Log.Get].
//
// Any error is the last element. It is [ErrOutOfRange] if the offset is below the start or above the end (see
// [Log.Offsets]), if the start passes the iterator, or if [Log.Truncate] removes a record that the iterator has
// returned. It reads up to 256 KiB ahead, and still returns those records after a trim, a deletion or Close.
func (l *Log) Read(ctx context.Context, from int64) iter.Seq2[Record, error] {
	return l.iterate(ctx, from, false)
}

// Follow is like [Log.Read], but waits at the end for new records. It ends with an error, such as that of the context or
// [ErrClosed].
func (l *Log) Follow(ctx context.Context, from int64) iter.Seq2[Record, error] {
	return l.iterate(ctx, from, true)
}

func (l *Log) iterate(ctx context.Context, from int64, follow bool) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		it := iterator{log: l, next: from, until: math.MaxInt64, cut: l.nextCut.Load(), yield: yield}
		if !follow {
			_, it.until = l.Offsets()
		}
		if err := it.run(ctx); err != nil {
			yield(Record{}, err)
		}
	}
}

type iterator struct {
	log *Log
	// next is the offset of the next record, and until that at which the iterator ends.
	next, until int64
	cut         *cut // the first truncation that it has not seen
	yield       func(Record, error) bool
	stopped     bool // by the caller
}

func (it *iterator) run(ctx context.Context) error {
	for bytes := oneRecord; ; bytes = min(max(4*bytes, fetchBytesMin), fetchBytesMax) {
		data, changed, err := it.fetch(ctx, bytes)
		if err == nil && bytes != oneRecord {
			err = it.emit(ctx, data)
		} else if err == nil && data != nil {
			_, err = it.emitRecord(ctx, data)
		}
		if err != nil || it.stopped || it.next >= it.until {
			return err
		}
		if changed != nil {
			select {
			case <-changed:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
}

// fetch returns the next batches or value or, at the end of the log, a channel to wait on.
func (it *iterator) fetch(ctx context.Context, bytes int) (data []byte, changed <-chan struct{}, err error) {
	l := it.log
	if err := l.enter(ctx, 1); err != nil {
		return nil, nil, err
	}
	changed = l.watch()
	err = it.applyCuts()
	start, end := l.Offsets()
	switch {
	case err != nil:
	case it.next < start || it.next > end:
		err = l.outOfRange(it.next)
	case it.next == end && it.next < it.until:
		err = translate(l.log.Failure()) // no record would ever come
	case it.next < it.until && bytes == oneRecord:
		data, err = l.copyValue(ctx, it.next, l.leave)
		return data, nil, err
	case it.next < it.until:
		data, err = l.copyBatches(ctx, it.next, bytes, l.leave)
		return data, nil, err
	}
	l.gate.Release(1)
	return nil, changed, err
}

// applyCuts takes note of the truncations since the last call.
func (it *iterator) applyCuts() error {
	for ; it.cut.next.Load() != nil; it.cut = it.cut.next.Load() {
		if it.cut.offset == cutByReset {
			return fmt.Errorf("%w: log %s was reset, and the reader is at %d", ErrOutOfRange, it.log.name, it.next)
		}
		if it.cut.offset < it.next {
			return fmt.Errorf("%w: log %s was truncated to %d, and the reader is at %d", ErrOutOfRange, it.log.name, it.cut.offset, it.next)
		}
		if it.until != math.MaxInt64 {
			it.until = min(it.until, it.cut.offset)
		}
	}
	return nil
}

// emit yields the records of batches. It drops the rest after a truncation, because they may be gone.
func (it *iterator) emit(ctx context.Context, batches []byte) error {
	var reader record.Reader
	defer reader.Close()
	for len(batches) > 0 {
		batch, rest, err := record.Next(batches)
		if err != nil {
			return it.log.corrupt(it.next, err)
		}
		batches = rest
		for reader.Reset(batch); reader.Next(); {
			r := reader.Record()
			switch {
			case r.Offset < it.next:
				continue
			case r.Offset > it.next:
				return it.log.corrupt(it.next, fmt.Errorf("the next record has offset %d", r.Offset))
			}
			if more, err := it.emitRecord(ctx, r.Value); !more {
				return err
			}
		}
		if err := reader.Err(); err != nil {
			return it.log.corrupt(it.next, err)
		}
	}
	return nil
}

// emitRecord yields the next record, and reports whether those that were fetched with it may follow.
func (it *iterator) emitRecord(ctx context.Context, value []byte) (more bool, err error) {
	if it.next >= it.until || it.cut.next.Load() != nil {
		return false, nil
	}
	if err := ctx.Err(); err != nil {
		return false, err
	}
	it.next++
	it.stopped = !it.yield(Record{it.next - 1, slices.Clip(value)}, nil)
	return !it.stopped, nil
}

func (l *Log) leave() { l.gate.Release(1) }

func (l *Log) corrupt(offset int64, cause error) error {
	return fmt.Errorf("%w: offset %d of log %s: %w", ErrCorrupt, offset, l.name, cause)
}

// copyBatches returns a copy of what withBatches finds.
func (l *Log) copyBatches(ctx context.Context, offset int64, bytes int, released func()) (data []byte, err error) {
	err = l.withBatches(ctx, offset, bytes, released, func(batches [][]byte) error {
		data = slices.Concat(batches...)
		return nil
	})
	return data, err
}

// withBatches lends use about so many bytes of whole batches, beginning with the one that has offset, unless there are none.
// It calls released when the engine is done with the read, which may be after the context has ended.
func (l *Log) withBatches(ctx context.Context, offset int64, bytes int, released func(), use func([][]byte) error) error {
	done := make(chan struct{})
	read := &engine.Read{Parts: []engine.ReadPart{{Log: l.log, Offset: offset, BytesMax: bytes}}, BytesMax: bytes,
		BytesMin: 1, Wait: startMoveWait, Done: func(*engine.Read) { close(done) }}
	finish := func() {
		<-done
		read.Release()
		released()
	}
	l.store.engine.Read(read)
	select {
	case <-done:
	case <-ctx.Done():
		go finish()
		return ctx.Err()
	}
	defer finish()
	part := &read.Parts[0]
	if part.Err != nil || len(part.Batches) == 0 {
		return translate(part.Err)
	}
	return use(part.Batches)
}
