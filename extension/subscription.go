package extension

import (
	"context"
	"iter"
	"time"
)

// Selection says which partitions a [Subscription] covers. It is the union of Topics, Match and Cursors.
//
// Topics and Match select by name. They include partitions and topics that are created later, from offset 0, so a
// loop fails with ErrOutOfRange if their records are deleted before it gets to them.
// A topic that is missing or gets deleted is no failure, and one that is created again counts as a later topic.
//
// A partition of theirs that has no leader is no failure either, and the others go on until it is back. If it has none
// at Follow, it starts with the first record that a later leader appends, or before the transactions that were open.
//
// A partition that is found at a resume, or in a topic that becomes readable for the first time, starts at Earliest,
// and records that were deleted before then are no failure. It may be older than the subscription, so they may be
// records that the subscriber was never due, and routine retention would end the loop.
type Selection struct {
	// Topics need Read.
	Topics []string
	// Match selects among the topics that the caller may read, without internal ones. A topic that becomes readable
	// later begins at Earliest. One that was readable before continues where it stopped.
	// Match is called from Follow and from the subscription's loop.
	Match func(topic string) bool
	// FromEarliest starts the existing partitions of Topics and Match at Earliest instead of Latest.
	FromEarliest bool
	// Cursors are single partitions with their start, which may be Earliest or Latest. Unless Cursors is nil,
	// the other partitions of Topics and Match start at Earliest, so that a resumed subscription misses no new one.
	//
	// If Topics or Match selects a cursor's topic too, the cursor is dropped when the topic has been deleted or
	// created again. Otherwise Follow fails if it does not exist or is not the topic of its Lineage, and a loop fails with
	// ErrNotFound when the topic is deleted, or with ErrOutOfRange if it has already been created again.
	//
	// A cursor whose records have been trimmed or truncated does not fail Follow. A loop reports it once with
	// ErrOutOfRange, as if the subscription had been running.
	Cursors []Cursor
	// RequireInRange makes Follow itself fail for such a cursor.
	RequireInRange bool
	// Uncommitted includes the records of open and aborted transactions.
	Uncommitted bool
	// Heartbeat, if positive, makes Pages yield a zero Page whenever there has been no record for that long.
	Heartbeat time.Duration
}

// Subscription is a position in each selected partition. It needs no Close, because it holds resources only while a
// loop ranges over it. It is not safe for concurrent use.
//
// A loop waits for new records and waits out quotas. It ends after yielding any other error. Another loop then
// continues after the last record that was yielded. After ErrOutOfRange, it continues the partition that the
// error names at [Error.Resume], or else at Earliest.
//
// Subscribers share their reads, but each gets its own copy of the records and may keep or change them. A loop that
// blocks delays no other subscriber. A connection can run 10,000 loops at a time, and further ones fail with ErrTooLarge.
type Subscription interface {
	// Records yields the records of each partition in order.
	Records(ctx context.Context) iter.Seq2[Delivery, error]
	// Pages yields the same records in pages of one partition each.
	Pages(ctx context.Context) iter.Seq2[Page, error]
	// Cursors returns the positions, sorted by topic and partition. It never returns nil, and may be called in a loop.
	// A start that is not resolved yet has a negative offset. Pass each cursor to Follow as it is.
	// It includes the positions in topics of Match that were readable and no longer are.
	Cursors() []Cursor
}

// Delivery is a record of a [Subscription].
type Delivery struct {
	Topic     string
	Partition int32
	Record
	// Lineage belongs to the offset after the record.
	Lineage Lineage
}

// Cursor returns the place after the record.
func (d Delivery) Cursor() Cursor {
	return Cursor{Topic: d.Topic, Partition: d.Partition, Offset: d.Offset + 1, Lineage: d.Lineage}
}

// Lineage identifies the records that precede an offset. Offsets are used again when a topic is deleted and created
// again, and when an unclean election or a restore truncates a log. A read that passes on the Lineage of the previous
// page then fails with ErrOutOfRange, instead of skipping the new records.
//
// The zero value is checked only if the offset is the last that the session has returned for the partition, as the Next
// of a Read or the offset after a record of Subscribe, or if Committed has returned it. Such a read fails once, unless
// the session itself has deleted the topic. Pass the Lineage if an offset outlives its session, or several readers of a
// partition share one, where the error can repeat. A commit stores the epoch, and CommittedCursors returns it.
//
// Commit and Trim check an offset against the lineage with which the session has read it. If the session has read both
// the replaced record and the new one, they take the offset for the old one until the group has moved on.
// CommitCursors and TrimCursor check the caller's Lineage instead, unless it is zero.
type Lineage struct {
	// TopicID differs for each topic that has had the name.
	TopicID string
	// Epoch is one more than the leader epoch of the record before the offset, or 0 if that is unknown.
	Epoch int32
}
