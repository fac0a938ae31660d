package salvage

import (
	"context"

	"ringlog/record"
)

// ReasonRetention is that of records that a leader has deleted, although no user asked for it and the follower's
// retention keeps them.
const ReasonRetention Reason = "retention"

// AddBelow is Add for the offsets [request.From, to) of a log that stays.
func (s *Store) AddBelow(ctx context.Context, disk int, request Request, to int64, source *Source) (id string, err error) {
	return s.Add(ctx, disk, request, source.below(to))
}

func (s *Source) below(to int64) *Source {
	part := *s
	part.limit, part.end = min(part.limit, to), min(part.end, to)
	return &part
}

// Prefix returns the log's offsets below to, and the largest timestamp of their last batch, or -1 if it is unreadable.
func (s *Source) Prefix(ctx context.Context, to int64) (offsets Range, timestamp int64, err error) {
	offsets, timestamp = Range{s.start, min(s.end, to)}, -1
	if s.start < to { // a closed log can have batches beyond the end that its manifest knows
		err = s.each(ctx, offsets.To-1, to, func(batch record.Batch) error {
			offsets.To, timestamp = min(batch.LastOffset()+1, to), batch.MaxTimestamp()
			return nil
		})
	}
	return offsets, timestamp, err
}
