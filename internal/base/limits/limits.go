// Package limits counts how often the bounds that have no metric of their own take effect. Each has a row in
// docs/operating/limits.md. It also judges how full tables are; see Table.
//
// The counters belong to the process, as some of the bounds do. Only metrics and tests read them, so a pure package
// that counts stays deterministic.
package limits

import "ringlog/internal/base/stripe"

// Limit identifies a bound.
type Limit uint8

// The limits.
const (
	RequestCopies Limit = iota
	TLSBuffers
	RecompressedBytes
	ValidationWorkers
	Decompressors
	DiskReadWorkers
	ReadAheadStreams
	ReadAheadBudget
	TierDownloads
	TierStreams
	TierFetchPartitions
	PasswordHashing
	TopicAutoCreations
	ReplicationSendQueue
	TransactionWaiters
	NativeRequests
	NativeSubscriptions
	AwaitedProducers
	OvertakingBatches
	SuccessorBatches
	OpenTransactions
	PendingMembers
	QuotaBuckets
	KerberosReplayCache
	PenalizedAddresses
	TransactionMarkers
	RequestWorkers
	FetchWaits
	limitCount
)

// names are label values of a metric, so they must not change.
var names = [limitCount]string{
	RequestCopies:        "request_copies",
	TLSBuffers:           "tls_buffers",
	RecompressedBytes:    "recompressed_bytes",
	ValidationWorkers:    "validation_workers",
	Decompressors:        "decompressors",
	DiskReadWorkers:      "disk_read_workers",
	ReadAheadStreams:     "read_ahead_streams",
	ReadAheadBudget:      "read_ahead_budget",
	TierDownloads:        "tier_downloads",
	TierStreams:          "tier_streams",
	TierFetchPartitions:  "tier_fetch_partitions",
	PasswordHashing:      "password_hashing",
	TopicAutoCreations:   "topic_auto_creations",
	ReplicationSendQueue: "replication_send_queue",
	TransactionWaiters:   "transaction_waiters",
	NativeRequests:       "native_requests",
	NativeSubscriptions:  "native_subscriptions",
	AwaitedProducers:     "awaited_producers",
	OvertakingBatches:    "overtaking_batches",
	SuccessorBatches:     "successor_batches",
	OpenTransactions:     "open_transactions",
	PendingMembers:       "pending_members",
	QuotaBuckets:         "quota_buckets",
	KerberosReplayCache:  "kerberos_replay_cache",
	PenalizedAddresses:   "penalized_addresses",
	TransactionMarkers:   "transaction_markers",
	RequestWorkers:       "request_workers",
	FetchWaits:           "fetch_waits",
}

var totals [limitCount]stripe.Counter

// All yields every limit.
func All(yield func(Limit) bool) {
	for l := range limitCount {
		if !yield(l) {
			return
		}
	}
}

// String returns the label value.
func (l Limit) String() string { return names[l] }

// Total returns how often l was reached.
func (l Limit) Total() int64 { return totals[l].Load() }

// Count records that l was reached.
func (l Limit) Count() { totals[l].Add(1) }

// CountIf counts if reached is true, and returns reached. It is inlined, so it adds no call below the limit.
func (l Limit) CountIf(reached bool) bool {
	if reached {
		l.Count()
	}
	return reached
}

// Acquire takes a slot of a semaphore, and counts if it has to wait.
func (l Limit) Acquire(slots chan<- struct{}) {
	select {
	case slots <- struct{}{}:
	default:
		l.Count()
		slots <- struct{}{}
	}
}
