package nativewire

import "strconv"

// Code is an error code; zero means success. The numbers up to 113 are a subset of Kafka's.
type Code int16

// Error codes.
const (
	CodeUnknown            Code = -1
	CodeOffsetOutOfRange   Code = 1
	CodeCorrupt            Code = 2
	CodeUnknownTopic       Code = 3
	CodeNotLeader          Code = 6
	CodeTimedOut           Code = 7
	CodeUnavailable        Code = 8
	CodeTooLarge           Code = 10
	CodeNotCoordinator     Code = 16
	CodeInvalidTopic       Code = 17
	CodeNotEnoughReplicas  Code = 19
	CodeDenied             Code = 29
	CodeUnsupported        Code = 35
	CodeTopicExists        Code = 36
	CodeInvalidRequest     Code = 42
	CodeOutOfOrderSequence Code = 45
	CodeDuplicateSequence  Code = 46
	CodeProducerFenced     Code = 47
	CodeInvalidTxnState    Code = 48
	CodeStorage            Code = 56
	CodeAuthentication     Code = 58
	CodeDeletionDisabled   Code = 73
	CodeInvalidRecord      Code = 87
	CodeUnknownTopicID     Code = 100
	CodeMemberFenced       Code = 110
	CodeInstanceInUse      Code = 111
	CodeStaleMemberEpoch   Code = 113
	CodeRedirected         Code = 114 // only in a Section, whose HighWatermark is then the replica's node ID
	CodeLockLost           Code = 121
)

var codes = map[Code]struct {
	text      string
	retriable bool
}{
	CodeUnknown:            {"unexpected broker error", true},
	CodeOffsetOutOfRange:   {"offset out of range", false},
	CodeCorrupt:            {"corrupt record batch", false},
	CodeUnknownTopic:       {"unknown topic or partition", false},
	CodeNotLeader:          {"broker is not the partition leader", true},
	CodeTimedOut:           {"request timed out", true},
	CodeUnavailable:        {"broker unavailable", true},
	CodeTooLarge:           {"record batch or request too large", false},
	CodeNotCoordinator:     {"coordinator moved or is loading", true},
	CodeInvalidTopic:       {"invalid topic", false},
	CodeNotEnoughReplicas:  {"not enough in-sync replicas", true},
	CodeDenied:             {"not authorized", false},
	CodeAuthentication:     {"authentication failed", false},
	CodeUnsupported:        {"unsupported request or version", false},
	CodeTopicExists:        {"topic already exists", false},
	CodeInvalidRequest:     {"invalid request", false},
	CodeOutOfOrderSequence: {"out of order sequence number", false},
	CodeDuplicateSequence:  {"duplicate sequence number", false},
	CodeProducerFenced:     {"producer epoch is fenced", false},
	CodeInvalidTxnState:    {"invalid transaction state", false},
	CodeStorage:            {"storage error", true},
	CodeDeletionDisabled:   {"topic deletion is disabled", false},
	CodeInvalidRecord:      {"invalid record", false},
	CodeLockLost:           {"record is not locked by this worker", false},
	CodeUnknownTopicID:     {"topic or partition not known to this broker", true},
	CodeMemberFenced:       {"member was removed from the group", false},
	CodeInstanceInUse:      {"instance ID belongs to another member", false},
	CodeStaleMemberEpoch:   {"stale member epoch", true},
	CodeRedirected:         {"read from the replica in the consumer's rack", true},
}

// Error describes the code.
func (c Code) Error() string {
	if known, ok := codes[c]; ok {
		return known.text
	}
	return "error code " + strconv.Itoa(int(c))
}

// Retriable reports whether the same request may succeed later.
func (c Code) Retriable() bool { return codes[c].retriable }
