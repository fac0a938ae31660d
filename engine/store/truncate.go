package store

// The engine truncates between batches. For an offset inside one, the records that stay are first saved in the catalog.
// Then the batch is removed, they are appended again, and the catalog forgets them. Open repeats what a crash has left undone.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"ringlog/engine"
	"ringlog/engine/storedir"
	"ringlog/record"
)

// cut is a link in the list of a log's truncations. The log keeps only the last, which is empty, and each iterator keeps
// those that it has not seen.
type cut struct {
	offset int64 // valid once next is set; cutByReset for a Reset
	next   atomic.Pointer[cut]
}

// Truncate durably removes the records at and above offset, so that the next append gets that offset. It waits for the
// appends in progress. The offset may lie inside an append; one below the start or above the end is [ErrOutOfRange].
//
// Corrupt records cannot be split. If the offset lies among them, it returns [ErrCorrupt], and may have removed them all:
// see [Log.Offsets].
func (l *Log) Truncate(ctx context.Context, offset int64) error {
	if err := l.enter(ctx, exclusive); err != nil {
		return err
	}
	defer l.gate.Release(exclusive)
	if err := l.log.Failure(); err != nil { // records above the end may be on disk
		return translate(err)
	}
	start, end := l.Offsets()
	if offset < start || offset > end {
		return l.outOfRange(offset)
	} else if offset == end {
		return nil
	}
	if err := l.prepareCut(ctx); err != nil {
		return err
	}
	if err := l.store.changes.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.store.changes.Release(1)
	kept, err := l.batchBelow(offset)
	if err != nil {
		return err
	}
	if limit := l.store.options.appendBytes(); int64(len(kept)) > limit+record.HeaderBytes {
		return fmt.Errorf("%w: truncating log %s at %d rewrites %d bytes of an append; raise Options.MemoryBytes", ErrTooLarge, l.name, offset, len(kept))
	}
	if kept == nil {
		err = translate(l.store.engine.Truncate(context.Background(), l.id, offset))
	} else {
		entry := l.store.catalog.entry(l.name)
		entry.Rewrite = &storedir.Rewrite{Batch: kept, Start: start}
		if err := l.save(entry); err != nil {
			return err
		}
		l.floor.Store(start)
		err = l.finishRewrite(entry)
	}
	if unfinished := l.store.catalog.entry(l.name).Rewrite != nil || err != nil && l.log.Failure() != nil; unfinished {
		// The cause is not wrapped: ErrNoSpace would promise that nothing has changed.
		l.stop(fmt.Errorf("store: the truncation of log %s is unfinished; close the store and open it again: %v", l.name, err))
		return l.err
	}
	newEnd := l.log.Frontiers().Next
	if newEnd < end {
		l.recordCut(newEnd, newEnd)
	}
	if err == nil && newEnd != offset {
		return l.corrupt(offset, fmt.Errorf("the truncation has also removed the corrupt records from %d on", newEnd))
	}
	return err
}

// recordCut publishes a new end, and tells the readers that the records from offset on are gone.
func (l *Log) recordCut(offset, end int64) {
	l.end.Store(end)
	l.floor.Store(min(l.floor.Load(), end))
	last := l.nextCut.Load()
	last.offset = offset
	next := new(cut)
	last.next.Store(next)
	l.nextCut.Store(next)
	l.notify()
}

// batchBelow returns the part below offset of the batch that has it, or nil if the batch begins there.
func (l *Log) batchBelow(offset int64) (record.Batch, error) {
	var batches []byte
	var err error
	for len(batches) == 0 && err == nil { // see startMoveWait
		batches, err = l.copyBatches(context.Background(), offset, 1, func() {})
		err = cmp.Or(err, translate(l.log.Failure()))
	}
	if errors.Is(err, ErrCorrupt) && l.beginsCorruption(offset) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	batch, _, err := record.Next(batches)
	if err != nil {
		return nil, l.corrupt(offset, err)
	}
	if batch.BaseOffset() == offset {
		return nil, nil
	}
	var builder record.Builder
	var reader record.Reader
	defer reader.Close()
	builder.Reset(record.BuilderOptions{BaseOffset: batch.BaseOffset()})
	for reader.Reset(batch); reader.Next() && reader.Record().Offset < offset; {
		builder.Append(reader.Record().Timestamp, nil, reader.Record().Value)
	}
	if err := reader.Err(); err != nil {
		return nil, l.corrupt(offset, err)
	}
	return builder.Build()
}

// beginsCorruption reports whether offset is the first of a quarantined range, and so of a batch.
func (l *Log) beginsCorruption(offset int64) bool {
	for _, quarantined := range l.log.Quarantined() {
		if quarantined.From == offset {
			return true
		}
	}
	return false
}

// finishRewrite does the steps of entry.Rewrite that the log's end shows to be missing, and removes it from the catalog.
// If retention or corruption has removed the batch, it does only the latter and returns why.
func (l *Log) finishRewrite(entry storedir.Entry) error {
	ctx, e, kept := context.Background(), l.store.engine, record.Batch(entry.Rewrite.Batch)
	// The kept part must go where the batch was: a new segment would need free space.
	if err := e.Configure(ctx, l.id, configWithoutRolls()); err != nil {
		return translate(err)
	}
	var gone error
	switch err := e.Truncate(ctx, l.id, kept.LastOffset()+1); {
	case errors.Is(err, engine.ErrOffsetOutOfRange):
		gone = translate(err)
	case err != nil:
		return translate(err)
	case l.log.Frontiers().Next < kept.BaseOffset():
		gone = l.corrupt(kept.BaseOffset(), fmt.Errorf("the truncation has also removed the corrupt records from %d on", l.log.Frontiers().Next))
	default:
		if err := l.appendAgain(kept); err != nil {
			return err
		}
		if err := e.AdvanceStart(ctx, l.id, entry.Rewrite.Start); err != nil {
			return translate(err)
		}
	}
	entry.Rewrite = nil
	if err := l.save(entry); err != nil {
		return err
	}
	return errors.Join(gone, translate(e.Configure(ctx, l.id, logConfig(entry))))
}

// appendAgain appends kept, unless the log already ends with it.
func (l *Log) appendAgain(kept record.Batch) error {
	switch end := l.log.Frontiers().Next; end {
	case kept.LastOffset() + 1:
		return nil
	case kept.BaseOffset():
		done := make(answered)
		// The engine writes into the batch, and the catalog may be reading it.
		group := engine.AppendGroup{Appends: []engine.Append{{Log: l.log, Batch: append(record.Batch(nil), kept...)}}, Owner: done}
		l.store.engine.Append(&group)
		<-done
		return translate(group.Appends[0].Err)
	default:
		return l.corrupt(end, fmt.Errorf("the log ends here, but a truncation was to keep offsets %d to %d", kept.BaseOffset(), kept.LastOffset()))
	}
}

// answered is an engine.AppendOwner that is closed by the response.
type answered chan struct{}

func (answered) Consumed(*engine.AppendGroup)   {}
func (a answered) Answered(*engine.AppendGroup) { close(a) }
