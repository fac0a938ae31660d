package broker

import (
	"context"
	"errors"
	"fmt"

	"ringlog/broker/internal/node"
	"ringlog/internal/admission"
	"ringlog/internal/deadletter"
	"ringlog/record"
)

var errNotReadYet = errors.New("cannot be read yet")

// sourceWalk has the offsets that run has yet to visit.
type sourceWalk struct {
	offsets []int64
	visit   func(*deadletter.Record) bool
	// copies says that content is passed on, so the sources of dead letters must be recorded first.
	copies bool
}

// through visits the offsets up to last.
func (w *sourceWalk) through(last int64, r *deadletter.Record) {
	for len(w.offsets) > 0 && w.offsets[0] <= last {
		if w.offsets = w.offsets[1:]; !w.visit(r) {
			w.offsets = nil
		}
	}
}

// run calls visit for each of the ascending offsets until it returns false. The record is nil if it was
// removed or is unreadable. visit must not wait.
func (w *sourceWalk) run(ctx context.Context, b *Broker, topic *Topic, partition int32) error {
	for len(w.offsets) > 0 {
		offset, before := w.offsets[0], len(w.offsets)
		f := b.NewFetch()
		f.SkipRemoved, f.internal = true, !w.copies
		f.readNow(ctx, topic, partition, offset, shareSmallReadBytes)
		err := f.Parts[0].Err
		if err == nil {
			_, _, err = node.VisitAll(f.Parts[0].Batches, offset, w.scan)
		}
		f.Release()
		switch {
		case errors.Is(err, ErrOffsetOutOfRange), errors.Is(err, ErrCorruptLog), errors.Is(err, record.ErrCorrupt):
			w.through(offset, nil)
		case err != nil:
			return err
		case len(w.offsets) == before:
			return fmt.Errorf("broker: offset %d of %s-%d %w", offset, topic.Name, partition, errNotReadYet)
		}
	}
	return nil
}

func (w *sourceWalk) scan(batch record.Batch) (more bool, err error) {
	if w.offsets[0] > batch.LastOffset() {
		return true, nil
	}
	defer admission.AwaitDecompressor(batch).Release()
	scanner := deadletter.Scan(batch)
	defer scanner.Close()
	for len(w.offsets) > 0 && w.offsets[0] <= batch.LastOffset() {
		if r, _ := scanner.Next(w.offsets[0]); r != nil {
			w.through(r.Offset-1, nil)
			w.through(r.Offset, r)
		} else { // compacted or corrupt
			w.through(batch.LastOffset(), nil)
		}
	}
	return len(w.offsets) > 0, nil
}
