package broker

import (
	"errors"
	"fmt"

	"ringlog/internal/admission"
	"ringlog/internal/deadletter"
	"ringlog/record"
)

// sourceWalk has the offsets that visitSources has yet to visit.
type sourceWalk struct {
	offsets []int64
	visit   func(*deadletter.Record) bool
}

// through visits the offsets up to last.
func (w *sourceWalk) through(last int64, r *deadletter.Record) {
	for len(w.offsets) > 0 && w.offsets[0] <= last {
		if w.offsets = w.offsets[1:]; !w.visit(r) {
			w.offsets = nil
		}
	}
}

// visitSources calls visit for each of the ascending offsets until it returns false. The record is nil if it was
// removed or is unreadable. visit must not wait.
func (p *sharePartition) visitSources(topic *Topic, offsets []int64, visit func(*deadletter.Record) bool) error {
	for w := (&sourceWalk{offsets, visit}); len(w.offsets) > 0; {
		offset, before := w.offsets[0], len(w.offsets)
		f := p.broker.fetchNow(p.ctx, topic, p.id.Partition, offset, shareSmallReadBytes, false)
		err := f.Parts[0].Err
		if err == nil {
			_, _, err = visitAll(f.Parts[0].Batches, offset, w.scan)
		}
		f.Release()
		switch {
		case errors.Is(err, ErrOffsetOutOfRange), errors.Is(err, ErrCorruptLog), errors.Is(err, record.ErrCorrupt):
			w.through(offset, nil)
		case err != nil:
			return err
		case len(w.offsets) == before:
			return fmt.Errorf("broker: offset %d of %s-%d cannot be read yet", offset, topic.Name, p.id.Partition)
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
