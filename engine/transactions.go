package engine

// AbortedTxn is the part of one log that an aborted transaction wrote.
type AbortedTxn struct {
	ProducerID int64
	First      int64 // offset of its first record
	Last       int64 // offset of its abort marker
}

// TransactionIndex is implemented by a Replica that tracks transactions. Any goroutine may call its methods.
type TransactionIndex interface {
	// Aborted appends the aborted transactions that overlap the offsets [from, to), in the order of their markers.
	Aborted(dst []AbortedTxn, from, to int64) []AbortedTxn
	// Guard returns the value for Append.Guard, and whether the producer has an open transaction under epoch.
	Guard(producerID int64, epoch int16) (guard uint64, open bool)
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

// Guard is TransactionIndex.Guard of the log's replica.
func (l *Log) Guard(producerID int64, epoch int16) (guard uint64, open bool) {
	if index, ok := l.replica.(TransactionIndex); ok {
		return index.Guard(producerID, epoch)
	}
	return 0, false
}
