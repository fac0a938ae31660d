// Package share is the state machine of a share-partition: one share group's delivery state for one partition
// (KIP-932). It is pure: the broker supplies time, batch descriptions and the results of stores.
//
//	new ──▶ available ──Acquire──▶ acquired ──accept, gap──▶ finished
//	            ▲                     │  │                      ▲
//	            └─release, expiry,────┘  └─reject, exhausted─▶ archiving
//	              postpone
//
// Only unfinished offsets take memory, as runs of equal state. Those that wait for long are parked in pages.
// Every other offset below the next new one is finished.
//
// Each change that must survive a failover raises a sequence number. The broker stores a [Partition.Snapshot] and
// calls [Partition.Commit]. Until then a released record is not delivered again and no dead letter is written.
// Locks are not stored.
//
// This package is implementation, and can change in any release.
package share

import "errors"

// Limits of acknowledgements.
const (
	// DelayMillisMax bounds every delay and back-off.
	DelayMillisMax = 7 * 24 * 3600 * 1000
	// ReasonBytesMax bounds Ack.Reason.
	ReasonBytesMax = 256
)

// Errors of acknowledgements and snapshots.
var (
	ErrInvalidAck    = errors.New("share: invalid acknowledgement")
	ErrNotHeld       = errors.New("share: the record is not locked by this member")
	ErrRenewDisabled = errors.New("share: share.renew.acknowledge.enable is false for the group")
	ErrSnapshot      = errors.New("share: cannot read the stored state")
)

// Settings are the group's settings that affect delivery.
type Settings struct {
	LockMillis    int64
	DeliveryLimit int16
	// RecordLocks bounds the unfinished records that are not parked, not the span of their offsets.
	RecordLocks                     int64
	BackoffMillis, BackoffMaxMillis int64
	DelayMillis                     int64
	// Ordered makes only the oldest unfinished record of each key eligible.
	Ordered     bool
	DeadLetters bool
	Renew       bool
}

// Holder identifies the session that holds a lock.
type Holder uint64

// Counts are running totals of records since the state was loaded.
type Counts struct {
	Acquired, Accepted, Released, Postponed, Rejected, Renewed, Expired, Exhausted, Lost, Redriven int64
}

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	c.Acquired += other.Acquired
	c.Accepted += other.Accepted
	c.Released += other.Released
	c.Postponed += other.Postponed
	c.Rejected += other.Rejected
	c.Renewed += other.Renewed
	c.Expired += other.Expired
	c.Exhausted += other.Exhausted
	c.Lost += other.Lost
	c.Redriven += other.Redriven
}
