package engine

import (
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

// TransactionView is an immutable picture of the transactions in a log.
type TransactionView interface {
	// Aborted appends the aborted transactions that overlap the offsets [from, to), in the order of their markers.
	Aborted(dst []AbortedTxn, from, to int64) []AbortedTxn
	// InTransaction reports whether the producer has an open transaction under epoch.
	InTransaction(producerID int64, epoch int16) bool
	// Inherited reports whether the producer has an open transaction that the present leader has not verified.
	Inherited(producerID int64) bool
	// StableAt returns the first offset of the oldest transaction that was open where a leader epoch ended, or epochEnd
	// if there was none. It returns 0 if that is no longer known.
	StableAt(epochEnd int64) int64
}

// TxnHistory is what a coordinator knows about the place of a transaction in one log.
type TxnHistory struct {
	// Epoch is the producer epoch of the transaction's batches.
	Epoch int16
	// Prior is the serial number of the previous transaction of that epoch in the log, or 0. Unsure makes it an upper bound.
	Prior  int32
	Unsure bool
}

// Aborted appends the aborted transactions that overlap the offsets [from, to). The result is complete between
// Frontiers.Start and Frontiers.Stable. Any goroutine may call it.
func (l *Log) Aborted(dst []AbortedTxn, from, to int64) []AbortedTxn {
	if view := l.published.transactions.Load(); view != nil {
		return (*view).Aborted(dst, from, to)
	}
	return dst
}

// StableAt is TransactionView.StableAt. Any goroutine may call it.
func (l *Log) StableAt(epochEnd int64) int64 {
	if view := l.published.transactions.Load(); view != nil {
		return (*view).StableAt(epochEnd)
	}
	return epochEnd
}

// InTransaction reports whether the producer has an open transaction in the log. Any goroutine may call it; the result
// lags behind appends that are not written yet.
func (l *Log) InTransaction(producerID int64, epoch int16) bool {
	view := l.published.transactions.Load()
	return view != nil && (*view).InTransaction(producerID, epoch)
}

// InheritedTransaction reports whether the producer's next batch with a History must be Verified although its transaction
// is open. Any goroutine may call it.
func (l *Log) InheritedTransaction(producerID int64) bool {
	view := l.published.transactions.Load()
	return view != nil && (*view).Inherited(producerID)
}

// transactionRules returns what compaction needs to resolve transactions.
// A marker that ends the log stays, as it does in Kafka's active segment: kafka-go has no other way to reach the end.
func (l *Log) transactionRules() *compact.Transactions {
	rules := &compact.Transactions{KeepMarkersFrom: l.next.offset - 1, Aborted: func(batch record.Batch) bool {
		overlapping := l.Aborted(nil, batch.BaseOffset(), batch.BaseOffset()+1)
		return slices.ContainsFunc(overlapping, func(a AbortedTxn) bool { return a.ProducerID == batch.ProducerID() })
	}}
	if len(l.side.snapshots) > 0 {
		rules.KeepMarkersFrom = min(rules.KeepMarkersFrom, l.side.snapshots[0])
	}
	return rules
}
