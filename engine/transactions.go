package engine

import (
	"math"
	"slices"

	"ringlog/engine/compact"
	"ringlog/record"
)

// AbortedTxn is the part of one log that an aborted transaction wrote.
type AbortedTxn struct {
	ProducerID int64
	First      int64 // offset of its first record
	Last       int64 // offset of its abort marker
}

// TransactionIndex is implemented by a Replica that tracks transactions. Any goroutine may call Aborted and InTransaction.
type TransactionIndex interface {
	// Aborted appends the aborted transactions that overlap the offsets [from, to), in the order of their markers.
	Aborted(dst []AbortedTxn, from, to int64) []AbortedTxn
	// InTransaction reports whether the producer has an open transaction under epoch.
	InTransaction(producerID int64, epoch int16) bool
	// ForgetAborted drops the aborted transactions whose markers are below offset.
	ForgetAborted(offset int64)
}

// Aborted appends the aborted transactions that overlap the offsets [from, to). The result is complete between
// Frontiers.Start and Frontiers.Stable. Any goroutine may call it.
func (l *Log) Aborted(dst []AbortedTxn, from, to int64) []AbortedTxn {
	if index, ok := l.replica.(TransactionIndex); ok {
		return index.Aborted(dst, from, to)
	}
	return dst
}

// InTransaction reports whether the producer has an open transaction in the log. Any goroutine may call it.
func (l *Log) InTransaction(producerID int64, epoch int16) bool {
	index, ok := l.replica.(TransactionIndex)
	return ok && index.InTransaction(producerID, epoch)
}

// transactionRules returns what compaction needs to resolve transactions, or nil if the replica tracks none.
func (l *Log) transactionRules() *compact.Transactions {
	index, ok := l.replica.(TransactionIndex)
	if !ok {
		return nil
	}
	rules := &compact.Transactions{KeepMarkersFrom: math.MaxInt64, Aborted: func(batch record.Batch) bool {
		overlapping := index.Aborted(nil, batch.BaseOffset(), batch.BaseOffset()+1)
		return slices.ContainsFunc(overlapping, func(a AbortedTxn) bool { return a.ProducerID == batch.ProducerID() })
	}}
	if len(l.side.snapshots) > 0 {
		rules.KeepMarkersFrom = l.side.snapshots[0]
	}
	return rules
}
