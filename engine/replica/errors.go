package replica

import (
	"errors"
	"fmt"
)

// Errors that a produce is answered with.
var (
	// ErrNotLeader is returned when this broker does not lead the partition.
	ErrNotLeader = errors.New("replica: not the leader of this partition")
	// ErrOutOfOrderSequence is returned when a batch does not follow its
	// producer's last one: records between the two are missing, or an epoch starts
	// with a sequence other than 0.
	ErrOutOfOrderSequence = errors.New("replica: out of order sequence number")
	// ErrLateStart is the ErrOutOfOrderSequence of an unknown producer's batch that may have overtaken another.
	// The log accepts the batch's retry, unless an earlier batch of the producer arrives first.
	ErrLateStart = fmt.Errorf("%w: an unknown producer does not start at 0", ErrOutOfOrderSequence)
	// ErrDuplicateSequence is returned for a retry of a batch that is in the log
	// but older than the last five of its producer, so that its offset is no
	// longer known.
	ErrDuplicateSequence = errors.New("replica: duplicate of a batch older than the last five")
	// ErrInvalidProducerEpoch is returned when a newer instance of the producer
	// has appended since, or the epoch is negative.
	ErrInvalidProducerEpoch = errors.New("replica: producer epoch is not the current one")
	// ErrTruncated is returned for a batch that got an offset and was cut away
	// before it was committed.
	ErrTruncated = errors.New("replica: batch was truncated before it was committed")
	// ErrNotEnoughReplicas is returned for acks=all while the ISR is smaller than min.insync.replicas. Nothing was appended.
	ErrNotEnoughReplicas = errors.New("replica: not enough in-sync replicas")
	// ErrNotEnoughReplicasAfterAppend is returned when the ISR became too small after the append. The batch may still be committed.
	ErrNotEnoughReplicasAfterAppend = errors.New("replica: batch was appended, but there are not enough in-sync replicas")
	// ErrTimedOut is returned when followers did not store a batch before its deadline. The batch may still be committed.
	ErrTimedOut = errors.New("replica: timed out waiting for in-sync replicas")
)

// errSnapshot is returned by Restore for bytes that AppendSnapshot did not make.
var errSnapshot = errors.New("replica: snapshot is damaged")
