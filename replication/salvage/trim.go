package salvage

import (
	"context"
	"errors"

	"ringlog/record"
)

// ReasonTrim is that of intact records that a trim past a quarantined range has deleted with it.
const ReasonTrim Reason = "trim"

// AddTrimmed is Add for the offsets [request.From, to) of a log that stays. It stores nothing if none of them can be read.
func (s *Store) AddTrimmed(ctx context.Context, disk int, request Request, to int64, source *Source) error {
	part, found := source.below(to), errors.New("found")
	err := part.each(ctx, request.From, to, func(record.Batch) error { return found })
	if errors.Is(err, found) {
		request.Reason, request.Accepted = ReasonTrim, true
		_, err = s.Add(ctx, disk, request, part)
	}
	return err
}
