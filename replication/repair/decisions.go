package repair

import (
	"math"
	"slices"

	"ringlog/engine"
	"ringlog/record"
)

// Markers alone do not preserve an outcome: a transaction may need none, and a restored replica may have compacted its
// records. So an acceptance also records which transactions it has decided.

// Decision has the fields of meta.GapTransaction.
type Decision = struct {
	ProducerID, First, Last int64
	Through                 int64
	Epoch                   int32
	Aborted                 bool
}

func covers(d Decision, s *step) bool {
	return d.ProducerID == s.ProducerID && d.First <= s.Offset && s.first <= d.Last
}

// gapsAfter returns the lost offsets between a run and before, except those for which the run is already decided.
func (t *Transactions) gapsAfter(s *step, before int64) Ranges {
	gaps := t.Lost.Within(Between(s.Offset, before))
	for _, d := range t.Earlier {
		if covers(d, s) {
			gaps = gaps.Without(t.reopened.Within(Between(0, d.Through)))
		}
	}
	return gaps
}

// mayAbortAt reports whether a producer's abort marker at a lost offset would leave the earlier decisions as they are.
func (t *Transactions) mayAbortAt(producer, offset int64) bool {
	if _, reopened := t.reopened.Find(offset); !reopened {
		return true
	}
	for _, s := range slices.Backward(t.steps[producer]) {
		if s.first < offset {
			_, undecided := t.gapsAfter(&s, math.MaxInt64).Find(offset)
			return s.run && undecided
		}
	}
	return false
}

// Revived returns the offsets of the batches that compaction has rewritten as committed, although an acceptance has
// aborted them. No marker can hide those.
//
// Such a batch is not served or used for a patch, and its replica sets it aside and quarantines it. If no replica has
// another form of it, its offsets are lost. A log is not compacted while it has quarantined such batches, or until the
// broker has read the aborted transactions and their gaps and found none.
func Revived[D ~Decision](decisions []D, batches []byte) Ranges {
	return findAborted(decisions, batches, func(batch record.Batch) bool { return !batch.Transactional() })
}

// Exposed returns the offsets of the batches that an acceptance has aborted and that a fetch does not list as aborted.
//
// Until a log has passed its check, a read_committed fetch or an upload that would deliver them fails with a retriable
// error.
func Exposed[D ~Decision](decisions []D, batches []byte, listed []engine.AbortedTxn) Ranges {
	return findAborted(decisions, batches, func(batch record.Batch) bool {
		return !slices.ContainsFunc(listed, func(a engine.AbortedTxn) bool {
			return a.ProducerID == batch.ProducerID() && a.First <= batch.LastOffset() && batch.BaseOffset() <= a.Last
		})
	})
}

// findAborted returns the offsets of the matching batches that have records of an aborted transaction.
func findAborted[D ~Decision](decisions []D, batches []byte, matches func(record.Batch) bool) (found Ranges) {
	if len(decisions) == 0 {
		return nil
	}
	last := lastOffset(batches)
	for _, listed := range decisions {
		d := Decision(listed)
		if !d.Aborted || d.First > last {
			continue
		}
		for batch, rest, err := record.Next(batches); err == nil && batch.BaseOffset() <= d.Last; batch, rest, err = record.Next(rest) {
			if batch.ProducerID() == d.ProducerID && batch.BaseOffset() >= d.First && batch.LeaderEpoch() <= d.Epoch && batch.RecordCount() > 0 && matches(batch) {
				found = found.Union(Between(batch.BaseOffset(), batch.LastOffset()+1))
			}
		}
	}
	return found
}
