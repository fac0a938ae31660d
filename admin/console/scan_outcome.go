package console

import (
	"cmp"
	"context"
	"slices"

	"ringlog/broker"
	"ringlog/record"
)

// txnOutcome is what has become of a record's transaction. It is empty for a record outside of one.
type txnOutcome string

const (
	txnCommitted txnOutcome = "committed"
	txnAborted   txnOutcome = "aborted"
	// txnUnstable is an open transaction, or one that follows an open one in its partition.
	txnUnstable txnOutcome = "unstable"
	// txnUnknown means that the leader could not tell.
	txnUnknown txnOutcome = "unknown"
)

// markOutcomes sets the outcomes of the transactional records that an uncommitted scan has found. Only a committed fetch
// reports aborted transactions, so it reads their batches again. After an error the remaining outcomes stay empty.
func markOutcomes(ctx context.Context, b *broker.Broker, topic *broker.Topic, result *scanResult) {
	var left []*scannedRecord
	for i := range result.Records {
		if result.Records[i].Batch.Transactional {
			left = append(left, &result.Records[i])
		}
	}
	if len(left) == 0 {
		return
	}
	stable, err := b.ListStableOffset(ctx, topic, result.Partition, broker.LeaderEpochAny, broker.TimestampLatest)
	if err != nil {
		return
	}
	slices.SortFunc(left, func(a, b *scannedRecord) int { return cmp.Compare(a.Offset, b.Offset) })
	for len(left) > 0 && left[0].Offset < stable.Offset {
		before := len(left)
		err := readBatches(ctx, b, topic, result.Partition, left[0].Offset, true, func(batch record.Batch, hidden bool) bool {
			for ; len(left) > 0 && left[0].Offset <= batch.LastOffset(); left = left[1:] {
				switch {
				case left[0].Offset < batch.BaseOffset() || batch.Control(): // compaction has removed it since the scan
				case hidden:
					left[0].Outcome = txnAborted
				default:
					left[0].Outcome = txnCommitted
				}
			}
			return len(left) > 0
		})
		if err != nil || len(left) == before {
			return
		}
	}
	for _, unstable := range left {
		unstable.Outcome = txnUnstable
	}
}

// outcome returns what the leader has reported for a scan with Outcomes.
func (r *scannedRecord) outcome() txnOutcome {
	if r.Batch.Transactional {
		return cmp.Or(r.Outcome, txnUnknown)
	}
	return ""
}

// Badge is nil if consumers of either isolation level get the record.
func (o txnOutcome) Badge() *status {
	switch o {
	case txnAborted:
		return &status{"aborted", critical}
	case txnUnstable:
		return &status{"not yet stable", warning}
	case txnUnknown:
		return &status{"may be uncommitted", neutral}
	}
	return nil
}
