package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/record"
)

// errDiscarded is the reason for intact batches that Discard has quarantined.
var errDiscarded = errors.New("an operator has given these records up")

// Discard quarantines the batches that overlap offsets, although they are intact, so that Patch replaces them. Narrow
// leaves them quarantined, as a rule until the log is opened again.
func (e *Engine) Discard(ctx context.Context, id LogID, offsets OffsetRange) error {
	_, err := repairLog(ctx, e, id, func(r *repair) (none struct{}, _ error) {
		for _, f := range slices.Clone(r.log.segments) {
			if f.BaseOffset < min(offsets.To, r.log.next.offset) && (f == r.log.active || f.NextOffset > offsets.From) {
				if err := r.discardIn(f, offsets); err != nil {
					return none, err
				}
			}
		}
		return none, nil
	})
	return err
}

func (r *repair) discardIn(f *segmentFile, offsets OffsetRange) error {
	if err := r.seal(f); err != nil || f.NextOffset <= offsets.From {
		return err
	}
	return r.job.within(r.log.viewOf(f), func() error { return r.discardSealed(f, offsets) })
}

// discardSealed is discardIn within a view of f.
func (r *repair) discardSealed(f *segmentFile, offsets OffsetRange) error {
	l, j := r.log, r.job
	index, err := l.indexOf(j, f)
	if err != nil {
		return err
	}
	first, end := max(offsets.From, f.BaseOffset), min(offsets.To, f.NextOffset)
	position, _ := index.Find(first)
	for _, d := range l.corruptRangesOf(f) { // the walk cannot pass them
		if d.to.offset <= first {
			position = max(position, d.to.position)
		}
	}
	d := corruptRange{file: f, narrowed: true, discarded: true}
	var w walker
	_, _, err = w.walk(j, f, position, f.Bytes, func(batch record.Batch, at int64) bool {
		if batch.BaseOffset() <= first {
			d.from = mark{position: at, offset: batch.BaseOffset()}
		}
		d.to = mark{position: at + int64(len(batch)), offset: batch.LastOffset() + 1}
		return d.to.offset < end && r.stopped() == nil
	})
	if err := cmp.Or(r.stopped(), err); err != nil {
		return err
	}
	if d.to.offset > first {
		d.err = l.quarantineError(f, d.from, d.to, errDiscarded)
		l.corruptRanges = append(l.corruptRanges, d)
		l.noteCorruptRanges()
	}
	if d.to.offset < end {
		return cmp.Or(l.findCorruption(j, f, max(first, d.to.offset)), fmt.Errorf("%w: %s", ErrRepairInterrupted, l.label))
	}
	return nil
}

// Discarded returns the quarantined ranges that come from Discard, in no order. The caller must not modify them.
func (l *Log) Discarded() []OffsetRange {
	if ranges := l.published.discarded.Load(); ranges != nil {
		return *ranges
	}
	return nil
}

func (l *Log) publishDiscarded() {
	var ranges []OffsetRange
	for _, d := range l.corruptRanges {
		if d.discarded {
			ranges = append(ranges, OffsetRange{d.from.offset, d.to.offset})
		}
	}
	if !slices.Equal(ranges, l.Discarded()) {
		l.published.discarded.Store(new(ranges))
	}
}

func (p *patcher) keeps(d corruptRange) bool {
	return d.discarded && slices.ContainsFunc(p.Keep, func(r OffsetRange) bool { return r.From <= d.from.offset && d.to.offset <= r.To })
}
