package broker

import (
	"errors"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/group/coord"
	"ringlog/replication"
)

// Errors of requests. A frontend gives each its code. Errors of packages record
// and meta pass through, wrapped.
var (
	// ErrUnknownTopic is returned when no topic has that name.
	ErrUnknownTopic = node.ErrUnknownTopic
	// ErrUnknownTopicID is returned when no topic has that id: it was deleted,
	// perhaps created again, or never existed.
	ErrUnknownTopicID = node.ErrUnknownTopicID
	// ErrUnknownPartition is returned for a partition number that the topic does not have.
	ErrUnknownPartition = node.ErrUnknownPartition
	// ErrNotLeader is returned when another broker leads the partition, or none.
	ErrNotLeader = node.ErrNotLeader
	// ErrLogOffline is returned when the partition's log could not be opened; the
	// cause is wrapped beside it.
	ErrLogOffline = node.ErrLogOffline
	// ErrFencedLeaderEpoch is returned when the client knows an older leader
	// epoch than the broker (KIP-320).
	ErrFencedLeaderEpoch = node.ErrFencedLeaderEpoch
	// ErrUnknownLeaderEpoch is returned when the client knows a newer leader
	// epoch than the broker (KIP-320).
	ErrUnknownLeaderEpoch = node.ErrUnknownLeaderEpoch
	// ErrBatchTooLarge is returned for a batch above the topic's max.message.bytes.
	ErrBatchTooLarge = errors.New("broker: batch larger than max.message.bytes")
	// ErrNotEnoughReplicas is returned for acks=all when fewer replicas are in
	// sync than min.insync.replicas.
	ErrNotEnoughReplicas = errors.New("broker: not enough in-sync replicas")
	// ErrAwaitingPredecessor is returned for a batch that was not stored because an earlier batch of its producer may
	// still arrive. The producer should retry both.
	ErrAwaitingPredecessor = errors.New("broker: an earlier batch of this producer may be outstanding; retry in order")
	// ErrInternalTopic is returned when a client produces to a topic that the broker writes itself, creates it or changes its partitions.
	ErrInternalTopic = errors.New("broker: topic is written by the broker alone")
	// ErrNoRoomForOffsets is returned when partitions are to be added and the offsets that groups get in them (see growths) would take
	// more memory than groups may.
	ErrNoRoomForOffsets = errors.New("broker: no room for the offsets of consumer groups in new partitions")
	// ErrTransactional is returned for a transactional batch in a request without a transactional id.
	ErrTransactional = errors.New("broker: a transactional batch needs a transactional id")
	// ErrCheckFailed is returned for what was not checked because of a fault of ours.
	ErrCheckFailed = errors.New("broker: batch validation failed")
	// ErrUnsupportedTimestamp is returned by ListOffset for a negative timestamp
	// that has no meaning.
	ErrUnsupportedTimestamp = errors.New("broker: invalid timestamp")
	// ErrUnknownBroker is returned when another broker's configuration is asked for.
	ErrUnknownBroker = errors.New("broker: not this broker")
	// ErrControlPlane is returned when the controller did not take a command, or
	// its outcome is not known: no leader, no time, no quorum. The cause is
	// wrapped beside it; the same request may succeed later.
	ErrControlPlane = node.ErrControlPlane
	// ErrNoProducerIDs is returned when no producer id is to be had now.
	ErrNoProducerIDs = errors.New("broker: no producer id available")
	// ErrClosed is returned when the broker is shutting down.
	ErrClosed = node.ErrClosed
)

// Errors of the layers below that frontends have to tell apart and may not
// import for.
var (
	ErrOffsetOutOfRange     = engine.ErrOffsetOutOfRange
	ErrStorage              = engine.ErrPoisoned
	ErrNoSpace              = engine.ErrNoSpace
	ErrCorruptLog           = engine.ErrCorrupt
	ErrUnreadable           = engine.ErrUnreadable
	ErrLogClosed            = engine.ErrClosed
	ErrUnknownLog           = engine.ErrUnknownLog
	ErrOutOfOrderSequence   = replica.ErrOutOfOrderSequence
	ErrDuplicateSequence    = replica.ErrDuplicateSequence
	ErrInvalidProducerEpoch = replica.ErrInvalidProducerEpoch
	ErrReplicaNotLeader     = replica.ErrNotLeader
	ErrTruncated            = replica.ErrTruncated

	ErrNotEnoughReplicasAfterAppend = replica.ErrNotEnoughReplicasAfterAppend
	ErrReplicationTimedOut          = replica.ErrTimedOut
	ErrOffsetNotAvailable           = replication.ErrUnconfirmed

	ErrNotCoordinator         = coord.ErrNotCoordinator
	ErrCoordinatorLoading     = coord.ErrLoading
	ErrCoordinatorUnavailable = coord.ErrUnavailable
)
