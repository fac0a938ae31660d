// Package txn is the transaction coordinator: a pure coord.Machine for each partition of __transaction_state.
//
//	Empty ─Add─▶ Ongoing ─End, Init, timeout─▶ Prepare{Commit,Abort} ─Written─▶ Complete{Commit,Abort} ─Add─▶ Ongoing
//
// The machine writes no markers. Its driver keeps a Take request waiting, stores each Decision in the partitions that
// it names, and reports Written. Responses leave only after the log is committed, so every marker is of a durable decision.
//
// The transactions of an id are numbered. Partitions remember the serial number of each producer's last marker, and
// reject markers and first batches that are not newer. Delayed and repeated messages are therefore harmless, even those
// of a replaced coordinator.
//
// This package is implementation, and can change in any release.
package txn

import (
	"cmp"
	"math"

	"ringlog/record"
)

// Producer is one incarnation of a transactional producer.
type Producer struct {
	ID    int64
	Epoch int16
}

// NoProducer is the Producer of a client that has none yet.
var NoProducer = Producer{ID: -1, Epoch: -1}

// epochFinal is never given to a client: it is reserved for the marker that fences the epoch before it.
const epochFinal = math.MaxInt16

// Partition names a partition that a transaction writes to.
type Partition struct {
	Topic  string
	Number int32
}

func comparePartitions(a, b Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
}

// SetOf returns partitions as a set.
func SetOf(partitions []Partition) map[Partition]bool {
	set := make(map[Partition]bool, len(partitions))
	for _, p := range partitions {
		set[p] = true
	}
	return set
}

// State is the state of a transactional id, numbered as in Kafka's log.
type State int8

// The states.
const (
	Empty State = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
)

// String returns Kafka's name of the state.
func (s State) String() string {
	return [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"}[s]
}

// Open reports whether a transaction in this state can hold back readers.
func (s State) Open() bool { return s == Ongoing || s.prepared() }

func (s State) prepared() bool { return s == PrepareCommit || s == PrepareAbort }

// decided reports whether the last transaction has this outcome.
func (s State) decided(commit bool) bool {
	if commit {
		return s == PrepareCommit || s == CompleteCommit
	}
	return s == PrepareAbort || s == CompleteAbort
}

// Marker ends a transaction in a partition.
type Marker struct {
	Producer Producer
	Serial   int32
	Commit   bool
}

// Batch returns the marker as a control batch. The serial number takes the place of Kafka's coordinator epoch.
func (m Marker) Batch(nowMillis int64) (record.Batch, error) {
	var b record.Builder
	b.Reset(record.BuilderOptions{
		Idempotent: true, ProducerID: m.Producer.ID, ProducerEpoch: m.Producer.Epoch, BaseSequence: record.NoSequence,
		Transactional: true, Control: true,
	})
	kind := record.ControlAbort
	if m.Commit {
		kind = record.ControlCommit
	}
	b.AppendEndTransaction(nowMillis, kind, m.Serial)
	return b.Build()
}

// Error is the reason for a rejection. It is text so that it can travel between brokers.
type Error string

// Error implements error.
func (e Error) Error() string { return "txn: " + string(e) }

// Rejections. None of them changes anything, except that an Init may have begun an abort.
const (
	ErrInvalidID         Error = "a transactional id must have 1 to 32767 bytes"
	ErrInvalidTimeout    Error = "the transaction timeout must be positive and at most transaction.max.timeout.ms"
	ErrUnknownID         Error = "unknown transactional id"
	ErrProducerMapping   Error = "the producer id does not belong to the transactional id, which may have expired"
	ErrFenced            Error = "the producer was fenced by a newer instance, a timeout or an operator"
	ErrCoordinatorFenced Error = "the partition has a newer marker of this producer"
	ErrInvalidState      Error = "the request does not match the state of the transaction"
	ErrAborted           Error = "the coordinator has aborted the transaction, after its timeout or for an operator"
	ErrConcurrent        Error = "the previous transaction is still completing"
	ErrFull              Error = "the coordinator has reached ringlog.transactions.max.bytes"
	ErrTooLarge          Error = "the transaction has too many partitions"
	// ErrNeedProducerID asks the driver to repeat the request with Fresh set.
	ErrNeedProducerID Error = "a new producer id is needed"
)
