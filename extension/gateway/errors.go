package gateway

import (
	"context"
	"errors"
	"fmt"

	"ringlog/broker"
	"ringlog/buffer"
	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/frontend/topicadmin"
	"ringlog/group"
	"ringlog/meta"
	"ringlog/record"
)

// codeFinal is ErrUnavailable for a failure that the gateway must not retry. It does not leave the package.
const codeFinal extension.Code = "unavailable_final"

var (
	errStopping   = fail(extension.ErrUnavailable, "the broker is shutting down")
	errInputEnded = fail(extension.ErrUnavailable, "stopped waiting, because the client has closed its connection or finished sending")
	errPanicked   = errors.New("gateway: the frontend panicked")
)

// codes is searched in order. An unknown topic id or partition means that a peer's metadata is behind, since the
// origin has checked both.
var codes = []struct {
	code extension.Code
	errs []error
}{
	{extension.ErrUnauthenticated, []error{security.ErrAuthentication, security.ErrUnauthenticated}},
	{extension.ErrDenied, []error{security.ErrTopicDenied, security.ErrGroupDenied, security.ErrClusterDenied, security.ErrReadOnly}},
	{extension.ErrNotFound, []error{broker.ErrUnknownTopic, meta.ErrUnknownTopic, meta.ErrUnknownUser}},
	{extension.ErrThrottled, []error{security.ErrQuota}},
	{extension.ErrStorage, []error{broker.ErrLogOffline, broker.ErrNoSpace, broker.ErrStorage, broker.ErrUnreadable, broker.ErrCorruptLog, record.ErrCorrupt}},
	{extension.ErrUnavailable, []error{
		broker.ErrNotLeader, broker.ErrReplicaNotLeader, broker.ErrLogClosed, broker.ErrUnknownLog, broker.ErrTruncated, broker.ErrClosed,
		broker.ErrUnknownTopicID, broker.ErrUnknownPartition, group.ErrUnknownTopic, broker.ErrOffsetNotAvailable,
		broker.ErrNotEnoughReplicas, broker.ErrNotEnoughReplicasAfterAppend, broker.ErrReplicationTimedOut, broker.ErrAwaitingPredecessor,
		broker.ErrNotCoordinator, broker.ErrCoordinatorLoading, broker.ErrCoordinatorUnavailable, broker.ErrControlPlane, broker.ErrNoProducerIDs,
		topicadmin.ErrMissedCredential, context.DeadlineExceeded, context.Canceled,
	}},
	{codeFinal, []error{broker.ErrOutOfOrderSequence, broker.ErrDuplicateSequence, broker.ErrInvalidProducerEpoch, group.ErrOffsetsFull}},
	{extension.ErrTooLarge, []error{broker.ErrBatchTooLarge, buffer.ErrTooLarge, record.ErrDecompressedTooLarge, record.ErrRewriteTooLarge, group.ErrCommitTooLarge}},
	{extension.ErrOutOfRange, []error{broker.ErrOffsetOutOfRange}},
	{extension.ErrExists, []error{meta.ErrTopicExists}},
	{extension.ErrConflict, []error{
		group.ErrUnknownMember, group.ErrIllegalGeneration, group.ErrRebalanceInProgress, group.ErrStaleMemberEpoch, group.ErrFencedMemberEpoch, group.ErrGroupNotFound,
		meta.ErrMirrored, broker.ErrMirrored, meta.ErrNotFinalized, topicadmin.ErrDeletionDisabled, topicadmin.ErrNoAuthorizer,
	}},
	{extension.ErrInvalid, []error{
		record.ErrInvalidRecord, record.ErrInvalidTimestamp, broker.ErrInternalTopic, group.ErrInvalidGroupID, meta.ErrInvalidTopicName,
		meta.ErrInvalidPartitions, meta.ErrTooManyPartitions, meta.ErrInvalidReplicationFactor, meta.ErrInvalidConfig, meta.ErrInvalidRequest,
		meta.ErrInvalidReplicaAssignment, broker.ErrRecordsKept, broker.ErrNoRoomForOffsets,
	}},
}

func fail(code extension.Code, format string, arguments ...any) *extension.Error {
	return &extension.Error{Code: code, Message: fmt.Sprintf(format, arguments...), Record: -1}
}

func failRecord(index int, code extension.Code, format string, arguments ...any) error {
	return &extension.Error{Code: code, Message: fmt.Sprintf("record %d: ", index) + fmt.Sprintf(format, arguments...), Record: index}
}

// inPartition names the partition in an ErrOutOfRange, and returns other errors as they are.
func inPartition(err error, topic string, partition int32) error {
	if err == nil || translate(err).Code != extension.ErrOutOfRange {
		return err
	}
	named := *translate(err)
	named.Topic, named.Partition = topic, partition
	return &named
}

// translate returns nil for nil.
func translate(err error) *extension.Error {
	if known, ok := errors.AsType[*extension.Error](err); ok || err == nil {
		return known
	}
	if over, ok := errors.AsType[security.QuotaError](err); ok {
		return &extension.Error{Code: extension.ErrThrottled, Message: over.Error(), Record: -1, RetryAfter: over.Pause}
	}
	for _, row := range codes {
		for _, target := range row.errs {
			if errors.Is(err, target) {
				return fail(row.code, "%v", err)
			}
		}
	}
	return fail(extension.ErrInternal, "%v", err)
}

func retriable(err error) bool { return err != nil && translate(err).Code == extension.ErrUnavailable }

// public returns the error for the caller who passed ctx.
func public(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	result := *translate(err)
	switch {
	case result.Code == codeFinal:
		result.Code = extension.ErrUnavailable
	case result.Code == extension.ErrUnavailable && ctx.Err() != nil:
		return ctx.Err()
	}
	return &result
}
