package salvage

import (
	"context"
	"errors"
	"math"

	"ringlog/record"
)

// ErrChanged says that the files of a log are no longer those that were inspected.
var ErrChanged = errors.New("the log's files have changed since they were inspected")

// Remains are the batches of a damaged log that can still be served. They exclude the transactions that are open at a
// gap or at the end: their markers may be lost, and a later marker of the same producer must not decide them.
type Remains struct {
	// Start is the first offset of the log, and End the one after its last intact batch.
	Start, End int64
	// KnownEnd is the offset that the log is known to have reached.
	KnownEnd int64
	// LastEpoch is the leader epoch of the last intact batch, or -1.
	LastEpoch int32
	// Gaps are the offsets below End that have no intact batch.
	Gaps []Range
	// Undecided counts the excluded transactions.
	Undecided int
	// ID changes with the intact batches.
	ID string

	source *Source
	header header
	from   int64
	prefix bool
}

// Inspect reads all of the log from an offset on, and reports its progress in bytes. With prefix, the remains end at the
// first gap and include open transactions, which suits a log that will be copied again from there.
func (s *Source) Inspect(ctx context.Context, from int64, prefix bool, progress func(bytes int)) (*Remains, error) {
	r := &Remains{source: s, from: max(from, s.start), prefix: prefix}
	var err error
	r.ID, err = r.walk(ctx, &r.header, func(batch record.Batch) error {
		progress(len(batch))
		return nil
	})
	if err != nil {
		return nil, err
	}
	r.Start, r.End, r.Gaps, r.KnownEnd = r.header.From, r.header.To, r.header.Gaps, max(s.end, r.header.To)
	r.LastEpoch = r.header.LastEpoch
	for _, f := range s.segments {
		r.KnownEnd = max(r.KnownEnd, f.base, f.sealedEnd)
	}
	for _, t := range r.header.Uncommitted {
		if t.Outcome == Open {
			r.Undecided++
		}
	}
	return r, nil
}

// Each visits the remains in order. It fails with ErrChanged, after the last batch, if they are not the inspected ones.
func (r *Remains) Each(ctx context.Context, visit func(record.Batch) error) error {
	id, err := r.walk(ctx, new(header), func(batch record.Batch) error {
		if r.header.outcome(batch) == Open {
			return nil
		}
		return visit(batch)
	})
	if err == nil && id != r.ID {
		return ErrChanged
	}
	return err
}

func (r *Remains) walk(ctx context.Context, h *header, visit func(record.Batch) error) (id string, err error) {
	h.From = r.from
	sum := newSummary(h)
	err = r.source.each(ctx, r.from, math.MaxInt64, func(batch record.Batch) error {
		if r.prefix && batch.BaseOffset() > h.To {
			return errStop
		}
		sum.add(batch)
		return visit(batch)
	})
	if err != nil && !errors.Is(err, errStop) {
		return "", err
	}
	if r.prefix {
		clear(sum.open)
	}
	return sum.finish(h.To), nil
}
