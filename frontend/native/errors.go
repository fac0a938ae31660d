package native

import (
	"context"
	"errors"
	"fmt"

	"ringlog/broker"
	"ringlog/frontend/security"
	"ringlog/frontend/topicadmin"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/group/txn"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
	"ringlog/record"
)

// codes groups errors by what a client does about them; the message carries the detail. The first match wins.
var codes = []struct {
	code wire.Code
	errs []error
}{
	{wire.CodeNotCoordinator, []error{broker.ErrNotCoordinator, broker.ErrCoordinatorLoading, broker.ErrCoordinatorUnavailable}},
	{wire.CodeMemberFenced, []error{group.ErrUnknownMember, group.ErrFencedMemberEpoch, group.ErrIllegalGeneration, group.ErrFencedInstance}},
	{wire.CodeInstanceInUse, []error{group.ErrUnreleasedInstance}},
	{wire.CodeStaleMemberEpoch, []error{group.ErrStaleMemberEpoch}},
	{wire.CodeUnknownTopicID, []error{broker.ErrUnknownTopicID, broker.ErrUnknownPartition}},
	{wire.CodeUnknownTopic, []error{broker.ErrUnknownTopic, group.ErrUnknownTopic}},
	{wire.CodeCorrupt, []error{broker.ErrCorruptLog}},
	{wire.CodeStorage, []error{broker.ErrLogOffline, broker.ErrNoSpace, broker.ErrStorage, broker.ErrUnreadable}},
	{wire.CodeNotLeader, []error{broker.ErrNotLeader, broker.ErrReplicaNotLeader, broker.ErrLogClosed, broker.ErrUnknownLog, broker.ErrTruncated, broker.ErrClosed}},
	{wire.CodeNotLeader, []error{broker.ErrFencedLeaderEpoch, broker.ErrUnknownLeaderEpoch}},
	{wire.CodeNotEnoughReplicas, []error{broker.ErrNotEnoughReplicas, broker.ErrNotEnoughReplicasAfterAppend}},
	{wire.CodeTooLarge, []error{broker.ErrBatchTooLarge, record.ErrDecompressedTooLarge, group.ErrCommitTooLarge}},
	{wire.CodeOutOfOrderSequence, []error{broker.ErrOutOfOrderSequence}},
	{wire.CodeDuplicateSequence, []error{broker.ErrDuplicateSequence}},
	{wire.CodeProducerFenced, []error{broker.ErrInvalidProducerEpoch, txn.ErrFenced, txn.ErrAborted, txn.ErrProducerMapping}},
	{wire.CodeInvalidTxnState, []error{txn.ErrInvalidState, broker.ErrInvalidTxnState, group.ErrTransactionEnded}},
	{wire.CodeInvalidRecord, []error{record.ErrInvalidRecord, record.ErrInvalidTimestamp, record.ErrUnsupportedCompression, record.ErrUnsupportedMagic, broker.ErrTransactional}},
	{wire.CodeCorrupt, []error{record.ErrCorrupt}},
	{wire.CodeOffsetOutOfRange, []error{broker.ErrOffsetOutOfRange}},
	{wire.CodeTopicExists, []error{meta.ErrTopicExists}},
	{wire.CodeDeletionDisabled, []error{topicadmin.ErrDeletionDisabled}},
	{wire.CodeInvalidTopic, []error{meta.ErrInvalidTopicName, broker.ErrInternalTopic, meta.ErrMirrored, broker.ErrMirrored}},
	{wire.CodeInvalidRequest, []error{
		wire.ErrMalformed, broker.ErrUnsupportedTimestamp, broker.ErrNoRoomForOffsets,
		meta.ErrInvalidPartitions, meta.ErrTooManyPartitions, meta.ErrInvalidReplicationFactor, meta.ErrInvalidConfig, meta.ErrInvalidRequest,
		group.ErrInvalidGroupID, group.ErrInvalidRequest, group.ErrGroupNotFound, group.ErrGroupFull, group.ErrMembersFull,
		group.ErrOffsetsFull, group.ErrInconsistentProtocol, group.ErrUnsupportedVersion, group.ErrInvalidRegularExpression,
		txn.ErrInvalidID, txn.ErrInvalidTimeout, txn.ErrFull, txn.ErrTooLarge,
	}},
	{wire.CodeLockLost, []error{share.ErrNotHeld}},
	{wire.CodeInvalidRequest, []error{share.ErrInvalidAck, share.ErrRenewDisabled}},
	{wire.CodeStorage, []error{share.ErrSnapshot}},
	{wire.CodeNotLeader, []error{group.ErrShareOwner}},
	{wire.CodeUnavailable, []error{broker.ErrShareSessionLimit}},
	{wire.CodeTimedOut, []error{broker.ErrShareUnconfirmed}},
	{wire.CodeUnsupported, []error{meta.ErrNotFinalized}},
	{wire.CodeDenied, []error{security.ErrTopicDenied, security.ErrGroupDenied, security.ErrClusterDenied, security.ErrTransactionalDenied}},
	{wire.CodeAuthentication, []error{security.ErrAuthentication, security.ErrUnauthenticated, security.ErrMechanism, security.ErrState}},
	{wire.CodeUnavailable, []error{security.ErrQuota}},
	{wire.CodeTimedOut, []error{broker.ErrReplicationTimedOut, context.DeadlineExceeded, context.Canceled}},
	{wire.CodeUnavailable, []error{broker.ErrOffsetNotAvailable, broker.ErrControlPlane, broker.ErrNoProducerIDs, broker.ErrUnverified, broker.ErrAwaitingPredecessor, txn.ErrConcurrent, group.ErrUnstableOffset}},
}

func codeOf(err error) wire.Code {
	if err == nil {
		return 0
	}
	if code, ok := errors.AsType[wire.Code](err); ok {
		return code
	}
	for _, row := range codes {
		for _, target := range row.errs {
			if errors.Is(err, target) {
				return row.code
			}
		}
	}
	return wire.CodeUnknown
}

// fenceIfGroupIsGone has a member rejoin a group that the broker no longer has. For a request that joins, the error
// means that the group is of another type, which no retry changes.
func fenceIfGroupIsGone(m wire.Member, err error) error {
	if m.Epoch > 0 && errors.Is(err, group.ErrGroupNotFound) {
		return fmt.Errorf("%w: %w", wire.CodeMemberFenced, err)
	}
	return err
}

var errUnknownVariant = fmt.Errorf("%w: isolation level or coordinator type", wire.CodeUnsupported)

const messageBytesMax = 512

// appendResponse appends the response to the request with header h, or a Failure if err is not nil.
func appendResponse(codec *wire.Codec, dst []byte, h wire.Header, response wire.Message, err error) []byte {
	if h.Code = codeOf(err); err != nil {
		text := err.Error()
		if other, ok := errors.AsType[*group.TypeError](err); ok {
			text = fmt.Sprintf("the name belongs to a group of another type: %q %s", other.GroupID, other.Reason)
		}
		response = &wire.Failure{Message: text[:min(len(text), messageBytesMax)]}
	}
	dst = codec.AppendFrame(dst, h, response)
	if err := codec.Err(); err != nil {
		return appendResponse(codec, dst, h, nil, fmt.Errorf("cannot encode the response: %w", err))
	}
	return dst
}
