package salvage

import (
	"context"

	"ringlog/record"
)

// ReasonTransaction is that of the records of one transaction that was aborted because its outcome was lost.
const ReasonTransaction Reason = "lost-outcome"

// AddTransaction is AddBelow for the batches of one producer. Empty batches take the place of the others.
func (s *Store) AddTransaction(ctx context.Context, disk int, request Request, to, producerID int64, source *Source) error {
	part := source.below(to)
	var empty record.Builder
	part.replace = func(batch record.Batch) (record.Batch, error) {
		if batch.ProducerID() == producerID {
			return batch, nil
		}
		empty.Reset(record.BuilderOptions{BaseOffset: batch.BaseOffset(), LeaderEpoch: batch.LeaderEpoch()})
		empty.SetLastOffsetDelta(batch.LastOffsetDelta())
		return empty.Build()
	}
	request.Reason = ReasonTransaction
	_, err := s.Add(ctx, disk, request, part)
	return err
}
