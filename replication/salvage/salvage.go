// Package salvage keeps records that a replica has to give up although they may have been committed.
//
// An entry is a directory next to the logs of one disk, with a header and files of record batches. It is filled under
// a temporary name, and one rename publishes it; the caller removes the records from the log only after that. A [Store]
// lists the entries of one broker in memory and bounds them in size and age. All I/O runs on the caller's goroutine,
// never on a shard. See docs/internals/format/salvage.md.
//
// This package is implementation, and can change in any release.
package salvage

import (
	"errors"

	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/record"
)

var (
	// ErrNotFound is returned for an id that names no entry.
	ErrNotFound = errors.New("salvage: no such entry")
	// ErrUnavailable is returned when the disk is offline.
	ErrUnavailable = errors.New("salvage: the disk is offline")
	// errNoRoom is returned when the records exceed the size limit or the free space.
	errNoRoom = errors.New("salvage: no room for the records")
)

// Reason says why records were set aside. The values are stored.
type Reason string

// The reasons of an Entry.
const (
	ReasonDivergence      Reason = "divergence"                 // a follower truncated records that its leader lacks
	ReasonUncleanElection Reason = "unclean-election"           // the same, after an unclean election
	ReasonRefill          Reason = "refill"                     // the log that replaced a failed one lacks them
	ReasonUncommitted     Reason = "presumed-uncommitted"       // the other replicas suggest that they were never committed; always Accepted
	ReasonRemovedReplica  Reason = "removed-replica"            // the replica was reassigned while it was out of sync
	ReasonTornTail        Reason = "torn-tail"                  // recovery found them after an incomplete batch; always Accepted
	ReasonRestoredSegment Reason = "restored-segment"           // its file was put back below the start of a rebuilt log
	ReasonUnknown         Reason = "unknown"                    // the entry's header was corrupt
	ReasonUnreplicated    Reason = "unreplicated"               // a former leader acknowledged some with acks=1, and its successor lacks them; always Accepted
	ReasonSuperseded      Reason = "superseded"                 // compaction, a gap or an unclean election can explain why another copy differs; always Accepted
	ReasonInterrupted     Reason = adminwire.SalvageInterrupted // a torn tail that a crash alone explains; always Accepted, and no warning
)

// Cause says why an entry was evicted. The values are stored.
type Cause string

// The causes of an Eviction.
const (
	CauseSize  Cause = "size"  // ringlog.salvage.max.bytes
	CauseAge   Cause = "age"   // ringlog.salvage.retention.ms
	CauseSpace Cause = "space" // a log needed the disk space
)

// Range is the offsets [From, To).
type Range struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// Entry describes the records that were set aside from one log at one time.
type Entry struct {
	// ID is derived from the log and the records, so it is unique in the cluster.
	ID        string       `json:"id"`
	Broker    int32        `json:"broker"`
	Topic     string       `json:"topic"`
	TopicID   meta.TopicID `json:"topic_id"`
	Partition int32        `json:"partition"`
	Log       meta.LogID   `json:"log"`
	// The entry has the offsets [From, To), except for Gaps, which were corrupt.
	From int64   `json:"from"`
	To   int64   `json:"to"`
	Gaps []Range `json:"gaps,omitempty"`
	// FirstEpoch and LastEpoch are the leader epochs of the first and the last batch, or -1.
	FirstEpoch int32 `json:"first_epoch"`
	LastEpoch  int32 `json:"last_epoch"`
	// Records includes those of aborted and open transactions, but no markers. Bytes is the size of the files.
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
	// Millis is when the records were set aside, in Unix milliseconds.
	Millis int64  `json:"millis"`
	Reason Reason `json:"reason"`
	// Accepted says that the operator accepted the loss. Replayed says that the records were written to a topic again.
	Accepted bool `json:"accepted,omitempty"`
	Replayed bool `json:"replayed,omitempty"`
	// Unconfirmed says that only a user who may not drop the entry has reported its replay. The broker cannot verify
	// that report, so it protects the records as before.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// Directory has the entry's files. Unavailable says that its disk has gone offline.
	Directory   string `json:"directory,omitempty"`
	Unavailable bool   `json:"unavailable,omitempty"`
}

// dispensable reports whether deleting the entry loses nothing.
func (e Entry) dispensable() bool { return e.Replayed && !e.Unconfirmed }

// unresolved reports whether the entry awaits an operator's decision.
func (e Entry) unresolved() bool { return !e.Accepted && !e.Replayed }

// Eviction is an entry whose records were removed to keep salvage within its bounds.
type Eviction struct {
	Entry
	Cause Cause `json:"cause"`
	// EvictedMillis is in Unix milliseconds, or 0 if unknown.
	EvictedMillis int64 `json:"evicted_millis"`
}

// Held is a replaced or removed log whose records could not be set aside. Its files are kept, and the broker keeps trying.
type Held struct {
	Topic     string     `json:"topic"`
	Partition int32      `json:"partition"`
	Log       meta.LogID `json:"log"`
	Error     string     `json:"error"`
	// Uncompared says that the log waits for its partition's leader, and LeaderDamaged that the leader has corrupt records.
	Uncompared    bool `json:"uncompared,omitempty"`
	LeaderDamaged bool `json:"leader_damaged,omitempty"`
}

// Report is the salvage of one broker. Entries and evictions are listed oldest first.
type Report struct {
	Entries   []Entry    `json:"entries,omitempty"`
	Evictions []Eviction `json:"evictions,omitempty"`
	Held      []Held     `json:"held,omitempty"`
	// OfflineDisks may have entries that are not listed.
	OfflineDisks []string `json:"offline_disks,omitempty"`
	// Bytes is the size of all entries. Evicted counts the evictions since startup.
	Bytes   int64 `json:"bytes"`
	Evicted int64 `json:"evicted"`
}

// Outcome is how the transaction of a batch ended in the log that it came from. The values are stored.
type Outcome uint8

// The outcomes of a Batch.
const (
	Committed Outcome = iota // also a batch outside any transaction
	Aborted
	Open // the log had no marker for it, or the marker may have been in a gap
)

// Batch is a batch of data records.
type Batch struct {
	Data    record.Batch `json:"data"`
	Outcome Outcome      `json:"outcome,omitempty"`
}

// Page is a part of an entry. It leaves out control batches and empty ones.
type Page struct {
	// Batches are in offset order. The first may begin below the requested offset.
	Batches []Batch `json:"batches,omitempty"`
	// Gaps are the corrupt ranges between the requested offset and Next.
	Gaps []Range `json:"gaps,omitempty"`
	// Next is the offset to request next, unless End is set.
	Next int64 `json:"next"`
	End  bool  `json:"end,omitempty"`
}
