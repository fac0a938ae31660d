package repairer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/repair"
	"ringlog/replication/salvage"
)

// Logs that agree on the leader epoch of an offset normally have the same records below it. This file compares content
// where they may not: after a restore has mislabeled epochs, and where compaction may have applied an aborted transaction.

// batchCursor finds the batches of another copy at ascending offsets.
type batchCursor struct {
	engine.PatchBatches
	// read returns more batches from an offset on. It may be nil if the cursor has all that it needs.
	read func(offset int64) (engine.PatchBatches, error)
}

func (c *batchCursor) at(offset int64) (salvage.Fingerprint, error) {
	for mayRead := c.read != nil; ; {
		batch, rest, err := record.Next(c.Batches)
		switch {
		case err != nil && mayRead:
			mayRead = false
			c.PatchBatches, err = c.read(offset)
		case err == nil && batch.LastOffset() >= offset:
			return salvage.FingerprintOf(batch), batch.Check()
		default:
			c.Batches = rest
		}
		if err != nil {
			return salvage.Fingerprint{}, fmt.Errorf("compare offset %d: %w", offset, err)
		}
	}
}

// leaderBatches reads the leader's log.
func (g *removalGuard) leaderBatches(ctx context.Context, s *suspect) *batchCursor {
	return &batchCursor{read: func(offset int64) (engine.PatchBatches, error) {
		q := rangeQuery{readableQuery{Topic: s.topic.ID, Partition: s.partition.ID}, engine.OffsetRange{From: offset, To: s.leader.End}, s.partition.LeaderEpoch}
		if s.partition.Leader == g.NodeID {
			got, err := decodeRange(g.damage.serveRange(ctx, q))
			return got, notCompared(err)
		}
		got, err := decodeRange(g.calls.ranges.Call(ctx, s.partition.Leader, q))
		return got, notCompared(err)
	}}
}

func notCompared(cause error) error {
	if cause == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errNotCompared, cause)
}

// expectedDifference reports whether an operator's decision or compaction explains why other takes the place of own.
func expectedDifference(p *meta.Partition, own, other salvage.Fingerprint, compacted bool) bool {
	return compacted && own.MayBeCompactionOf(other) || p.AcceptedLossOf(own.Epoch) ||
		slices.ContainsFunc(p.Gaps, func(g meta.Gap) bool { return g.From <= own.From && own.To <= g.To && own.Epoch <= g.Epoch })
}

// difference is a part of a log that has records that another copy lacks.
type difference struct {
	salvage.Range
	accepted bool
}

// reason returns the reason of its entry, which is unexplained unless it is accepted.
func (d difference) reason(unexplained salvage.Reason) salvage.Reason {
	if d.accepted {
		return salvage.ReasonSuperseded
	}
	return unexplained
}

// The pause after a failed comparison is comparisonBackoff times its duration, up to comparisonPauseMax.
const (
	comparisonBackoff  = 10
	comparisonPauseMax = 30 * time.Minute
)

// failedComparison stands until retryAt or a new leader epoch.
type failedComparison struct {
	err         error
	retryAt     time.Time
	leaderEpoch int32
}

// withBackoff keeps a held log from being read continuously, which would also delay the removal of other logs.
func (g *removalGuard) withBackoff(s *suspect, compare func() error) error {
	g.mu.Lock()
	last := g.failed[s.log]
	g.mu.Unlock()
	began := time.Now()
	if began.Before(last.retryAt) && last.leaderEpoch == s.partition.LeaderEpoch {
		return last.err
	}
	err := compare()
	if err != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.failed[s.log] = failedComparison{err, time.Now().Add(min(comparisonBackoff*time.Since(began), comparisonPauseMax)), s.partition.LeaderEpoch}
	}
	return err
}

// differencesMax bounds the entries for the mislabeled batches of one log. The last one covers the rest.
const differencesMax = 16

// setAsideDifferences keeps what the leader lacks of a removed log below the offset to, where their epochs agree.
func (g *removalGuard) setAsideDifferences(ctx context.Context, s *suspect, disk int, source *salvage.Source, to int64) error {
	found, err := s.olderValues(ctx, source, g.leaderBatches(ctx, s), to)
	if err != nil {
		return err
	}
	// The whole log is read, even if it was in sync: the engine notices a mislabeled batch only when it reads it.
	mislabeled, err := s.mislabeled(ctx, source, g.leaderBatches(ctx, s), to)
	if err != nil {
		return err
	}
	for _, d := range append(found, mislabeled...) {
		request := salvage.Request{Topic: s.topic.Name, TopicID: s.topic.ID, Partition: s.partition.ID, Log: s.log, From: d.From,
			Reason: d.reason(salvage.ReasonRemovedReplica), Accepted: d.accepted, Final: true}
		if s.origin.Standing == meta.StandingReplaced {
			request.Reason = d.reason(salvage.ReasonRefill)
		}
		if _, err := g.salvage.Store.AddBelow(ctx, disk, request, d.To, source); err != nil {
			return err
		}
	}
	return nil
}

// mislabeled finds the intact batches that have both another leader epoch and other content than the leader's.
func (s *suspect) mislabeled(ctx context.Context, source *salvage.Source, leader *batchCursor, to int64) (found []difference, err error) {
	history := salvage.History{Epochs: s.leader.Epochs, Start: s.leader.Start, End: s.leader.End}
	err = source.EachData(ctx, repair.Between(history.Start, to), func(batch record.Batch) error {
		if history.HasEpochOf(batch) {
			return nil
		}
		own := salvage.FingerprintOf(batch)
		other, err := leader.at(max(own.From, history.Start))
		if err != nil || own.Equal(other) {
			return err
		}
		accepted := expectedDifference(s.partition, own, other, leader.Cleaned > 0)
		if n := len(found); n == differencesMax || n > 0 && found[n-1].To == own.From {
			found[n-1].To, found[n-1].accepted = own.To, found[n-1].accepted && accepted
		} else {
			found = append(found, difference{own.Range, accepted})
		}
		return nil
	})
	return found, err
}

// olderValues finds what the leader may have removed by compacting a transaction as committed that accept-gap has
// aborted. It returns at most one range, from the first to the last batch that the leader does not have unchanged.
func (s *suspect) olderValues(ctx context.Context, source *salvage.Source, leader *batchCursor, to int64) (found []difference, err error) {
	aborted, end := slices.DeleteFunc(slices.Clone(s.partition.GapTransactions), func(t meta.GapTransaction) bool { return !t.Aborted }), int64(0)
	for _, t := range aborted {
		end = max(end, t.Last)
	}
	err = source.EachData(ctx, repair.Between(s.leader.Start, min(end, to)), func(batch record.Batch) error {
		if len(repair.Exposed(aborted, batch, nil)) > 0 || len(givenUpIn(s.partition, batch)) > 0 {
			return nil
		}
		own := salvage.FingerprintOf(batch)
		other, err := leader.at(max(own.From, s.leader.Start))
		if err != nil || own.Equal(other) {
			return err
		}
		if found == nil {
			found = []difference{{own.Range, true}}
		}
		found[0].To = own.To
		return nil
	})
	return found, err
}
