package salvage

import (
	"context"
	"math"

	"ringlog/record"
)

// ReasonTransaction is that of the records of one transaction that was aborted because its outcome was lost.
const ReasonTransaction Reason = "lost-outcome"

// AddTransaction is AddBelow for the batches of one producer. It fails if any offset is unreadable, because the abort
// would also hide the intact copies on other replicas.
func (s *Store) AddTransaction(ctx context.Context, disk int, request Request, to, producerID int64, source *Source) error {
	part := source.below(to)
	part.producerID, request.Reason = &producerID, ReasonTransaction
	_, err := s.Add(ctx, disk, request, part)
	return err
}

// onlyProducer passes a producer's batches below end to visit, and one empty batch for each run of other batches.
// Missing offsets stay missing.
func onlyProducer(id, end int64, visit func(record.Batch) error) func(record.Batch) error {
	var run Range
	var epoch int32
	var builder record.Builder
	flush := func() error {
		if run.From == run.To {
			return nil
		}
		builder.Reset(record.BuilderOptions{BaseOffset: run.From, LeaderEpoch: epoch})
		builder.SetLastOffsetDelta(int32(run.To - run.From - 1))
		empty, err := builder.Build()
		if err != nil {
			return err
		}
		return visit(empty)
	}
	return func(batch record.Batch) error {
		own := batch.ProducerID() == id
		if own || batch.BaseOffset() != run.To || batch.LastOffset()-run.From >= math.MaxInt32 {
			if err := flush(); err != nil {
				return err
			}
			run = Range{batch.BaseOffset(), batch.BaseOffset()}
		}
		if own {
			return visit(batch)
		}
		if run.To, epoch = batch.LastOffset()+1, batch.LeaderEpoch(); run.To >= end {
			return flush()
		}
		return nil
	}
}
