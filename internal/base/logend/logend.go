// Package logend defines what "all records", "the end" and "N records" mean on every interface except the Kafka protocol.
//
// The end of a read is the high watermark at the time when the read starts. The last stable offset would leave out the
// committed records that follow another producer's open transaction, and a moving end would never be reached while some
// transaction is always open. A read of committed records therefore waits for the transactions below its end, one
// Blocker after another, and fails if one outlasts its timeout.
//
// A distance in records is not one in offsets, because markers, aborted records and compaction leave gaps. walk.go
// converts between them.
package logend

import (
	"cmp"
	"fmt"
	"time"
)

const (
	// PollInterval is how often a waiting read checks on a transaction.
	PollInterval = 250 * time.Millisecond
	// defaultTimeout is the default of transaction.max.timeout.ms.
	defaultTimeout = 15 * time.Minute
	// abortGrace lets a coordinator notice a timeout and write its markers.
	abortGrace = 15 * time.Second
)

// Blocker is the oldest open transaction of a partition. It is exchanged as JSON between releases.
type Blocker struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Offset is its first one, which is the partition's last stable offset.
	Offset int64 `json:"first_offset"`
	// ID is its transactional id, if the reader may know it.
	ID string `json:"transactional_id,omitempty"`
	// Unexplained says that the leader knows no open transaction there, as when it has skipped damaged records.
	Unexplained bool `json:"unexplained,omitempty"`
	// Blocked is for how long it is known to have held up reads, and Timeout is at least its timeout, or 0 if unknown.
	Blocked time.Duration `json:"blocked_ns"`
	Timeout time.Duration `json:"timeout_ns"`
}

// String names the transaction.
func (b Blocker) String() string {
	name := "the open transaction"
	if b.Unexplained {
		name = "the recovery or replication of transaction state"
	} else if b.ID != "" {
		name = fmt.Sprintf("open transaction %.256q", b.ID)
	}
	return fmt.Sprintf("%s at offset %d of %s, partition %d", name, b.Offset, b.Topic, b.Partition)
}

// Patience is the time after which the transaction should have ended.
func (b Blocker) Patience() time.Duration { return cmp.Or(b.Timeout, defaultTimeout) }

// Err returns nil while a read should wait, and an Overdue once it should fail.
func (b Blocker) Err() error {
	if b.Blocked <= b.Patience()+abortGrace {
		return nil
	}
	return Overdue{b}
}

// Overdue is the error of a read that cannot reach its end.
type Overdue struct{ Blocker Blocker }

func (e Overdue) Error() string {
	return fmt.Sprintf("cannot read to the end: %v has not ended within %v, and committed records may follow it", e.Blocker, e.Blocker.Patience())
}

// Wait times the blockers of one partition for a reader. The zero value is ready to use.
type Wait struct {
	offset int64
	since  time.Time
}

// Observe returns b, with the time for which this reader has seen it if that is longer.
func (w *Wait) Observe(b Blocker, now time.Time) Blocker {
	if w.since.IsZero() || w.offset != b.Offset {
		w.offset, w.since = b.Offset, now
	}
	b.Blocked = max(b.Blocked, now.Sub(w.since))
	return b
}
