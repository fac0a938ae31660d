package dump

import (
	"iter"

	"ringlog/record"
)

// Outcome is how the transaction of a batch ended.
type Outcome int

const (
	// TxnCommitted also stands for a batch outside any transaction.
	TxnCommitted Outcome = iota
	TxnAborted
	// TxnOpen says that no marker follows the batch, as far as the log can be read.
	TxnOpen
)

// Outcomes finds the markers of a log's transactions. It reads the log a second time, only as far ahead as the
// transaction in question lasts, so a log without transactions costs nothing.
type Outcomes struct {
	next func() (Located, bool)
	stop func()
	// markers are those that were read ahead, by producer id, in offset order.
	markers map[int64][]marker
}

type marker struct {
	offset  int64
	aborted bool
}

// NewOutcomes takes a log's batches from the first one that will be passed to Of. The caller must call Close.
func NewOutcomes(batches iter.Seq[Located]) *Outcomes {
	next, stop := iter.Pull(batches)
	return &Outcomes{next: next, stop: stop, markers: map[int64][]marker{}}
}

// Close ends the second reading.
func (o *Outcomes) Close() { o.stop() }

// Of returns the outcome of a data batch. REQUIRES: batches are passed in offset order.
func (o *Outcomes) Of(batch record.Batch) Outcome {
	if !batch.Transactional() {
		return TxnCommitted
	}
	producer := batch.ProducerID()
	for {
		markers := o.markers[producer]
		switch {
		case len(markers) == 0:
			if !o.readMarker() {
				return TxnOpen
			}
		case markers[0].offset < batch.BaseOffset():
			o.markers[producer] = markers[1:]
		case markers[0].aborted:
			return TxnAborted
		default:
			return TxnCommitted
		}
	}
}

// readMarker reads up to the next marker of any producer, and reports whether there was one.
func (o *Outcomes) readMarker() bool {
	for {
		at, ok := o.next()
		if !ok {
			return false
		}
		if kind, _, ok := at.Batch.Marker(); ok {
			producer := at.Batch.ProducerID()
			o.markers[producer] = append(o.markers[producer], marker{at.Batch.BaseOffset(), kind == record.ControlAbort})
			return true
		}
	}
}
