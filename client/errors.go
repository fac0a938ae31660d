package client

import (
	"errors"
	"fmt"

	wire "ringlog/internal/nativewire"
)

// Errors to test for with errors.Is.
var (
	// ErrClosed: the client, producer or consumer is closed.
	ErrClosed = errors.New("client is closed")
	// ErrBufferFull: the producer's buffer stayed full for MaxBlock. The record was not sent.
	ErrBufferFull = errors.New("producer buffer is full")
	// ErrNotAssigned: the consumer does not own the partition.
	ErrNotAssigned = errors.New("partition is not assigned to this consumer")
	// ErrTimeout: retries ran out of time. The operation may still have taken effect.
	ErrTimeout error = wire.CodeTimedOut
	// ErrUnavailable: a broker could not be reached.
	ErrUnavailable error = wire.CodeUnavailable
	// ErrUnknownTopic: the topic or partition does not exist.
	ErrUnknownTopic error = wire.CodeUnknownTopic
	// ErrInvalidTopic: the topic name is invalid or reserved.
	ErrInvalidTopic error = wire.CodeInvalidTopic
	// ErrTopicExists: a topic of that name exists.
	ErrTopicExists error = wire.CodeTopicExists
	// ErrTooLarge: the record exceeds max.message.bytes or the producer's buffer.
	ErrTooLarge error = wire.CodeTooLarge
	// ErrInvalidRecord: the topic rejects a record of the batch, such as one without a key on a compacted topic.
	ErrInvalidRecord error = wire.CodeInvalidRecord
	// ErrCorrupt: a batch failed its checksum or could not be decoded.
	ErrCorrupt error = wire.CodeCorrupt
	// ErrStorage: the broker's disk is full or has failed.
	ErrStorage error = wire.CodeStorage
	// ErrOffsetOutOfRange: the consumer's position is not in the log.
	ErrOffsetOutOfRange error = wire.CodeOffsetOutOfRange
	// ErrDiverged: the log has lost records before the consumer's position; see DivergenceError.
	ErrDiverged = errors.New("log has diverged")
	// ErrInstanceInUse: another member of the group has the InstanceID. Poll keeps trying to join.
	ErrInstanceInUse error = wire.CodeInstanceInUse
	// ErrFenced: the consumer lost its partitions. The next Poll rejoins the group.
	ErrFenced error = wire.CodeMemberFenced
	// ErrInvalidRequest: an argument or setting is invalid.
	ErrInvalidRequest error = wire.CodeInvalidRequest
	// ErrUnsupported: the broker does not support the request or protocol version.
	ErrUnsupported error = wire.CodeUnsupported
	// ErrAuthentication means that credentials are missing or were rejected.
	ErrAuthentication error = wire.CodeAuthentication
	// ErrDenied means that the ACLs do not allow the operation.
	ErrDenied error = wire.CodeDenied
)

// Error is an error response from a broker. It matches the Err variable for its code.
type Error struct {
	Code    int16 // as numbered by Kafka
	Message string
}

// Error returns the broker's message.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the error for the code.
func (e *Error) Unwrap() error { return wire.Code(e.Code) }

// PartitionError is a failure of one partition. A consumer keeps reading the others.
type PartitionError struct {
	TopicPartition
	Err error
}

// Error names the partition and the cause.
func (e *PartitionError) Error() string { return e.String() + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *PartitionError) Unwrap() error { return e.Err }

// DivergenceError reports that the records from Offset up to Position were read or committed, but are no longer in
// the log, as after an unclean leader election. It matches ErrDiverged and ErrOffsetOutOfRange.
type DivergenceError struct {
	// Offset is the first lost record. The consumer continues there.
	Offset int64
	// Position is where the consumer was.
	Position int64
}

// Error names the lost offsets.
func (e *DivergenceError) Error() string {
	return fmt.Sprintf("%v: the records read at offsets %d to %d were lost; continuing at offset %[2]d", ErrDiverged, e.Offset, e.Position-1)
}

// Unwrap returns ErrDiverged and ErrOffsetOutOfRange.
func (e *DivergenceError) Unwrap() []error { return []error{ErrDiverged, ErrOffsetOutOfRange} }

func retriable(err error) bool {
	code, _ := errors.AsType[wire.Code](err)
	return code.Retriable()
}
