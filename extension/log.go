package extension

import (
	"context"
	"iter"
	"time"

	"ringlog/record"
)

// Log gives access to all topics of a cluster from any of its nodes. It forwards operations to the leader or
// coordinator, and retries them for up to 30 seconds while there is none. It is safe for concurrent use.
//
// Errors are an [*Error], the context's error, or that of a callback.
type Log interface {
	Queues

	// Append returns when the records are durable on all in-sync replicas, with the position of each. It does not
	// keep or change them. With AnyPartition, keys are hashed as in Kafka's Java client, and the records
	// without a key share a partition. It creates the topic if auto.create.topics.enable is set.
	//
	// If a record is too large or invalid, none is stored. After other errors there may still be positions: a
	// record with offset -1 was not acknowledged, and may or may not be stored.
	Append(ctx context.Context, topic string, partition int32, records ...Record) ([]Position, error)
	// Read calls use once with the next records of a partition, unless it fails. The page counts as request
	// memory until use returns. The records belong to the caller.
	Read(ctx context.Context, request ReadRequest, use func(Page) error) error
	// Subscribe yields the committed records of a partition from offset on, and waits for new ones. It waits
	// out quotas, and ends after yielding any other error. It is Follow with one cursor and RequireInRange.
	Subscribe(ctx context.Context, topic string, partition int32, offset int64) iter.Seq2[Record, error]
	// Follow returns a subscription to a set or a pattern of topics. Its start is fixed when Follow returns, so a
	// frontend can confirm it before it ranges over the records.
	Follow(ctx context.Context, selection Selection) (Subscription, error)
	// Await waits until one of up to 1,000 partitions has a committed record at or after its cursor, and returns the
	// index of such a cursor. It returns -1 if there is none after wait. It needs Read on each topic.
	// It fails with ErrNotFound if a topic is missing or gets deleted. To wait for a topic, use Follow.
	Await(ctx context.Context, wait time.Duration, cursors ...Cursor) (int, error)

	// Offsets returns the offsets between which lie all records of a partition that are committed at the time of the
	// call. It waits for the open transactions below end, and fails with ErrUnavailable if one outlasts its timeout.
	Offsets(ctx context.Context, topic string, partition int32) (start, end int64, err error)
	// OffsetAt returns the offset of the first record with a timestamp at or after t, or the end of the partition.
	OffsetAt(ctx context.Context, topic string, partition int32, t time.Time) (int64, error)
	// Trim deletes the records before offset, which may be Latest, and returns the new start of the partition.
	// It needs Delete on the topic. It fails with ErrOutOfRange if the offset is that of replaced records; see [Lineage].
	Trim(ctx context.Context, topic string, partition int32, offset int64) (start int64, err error)
	// TrimCursor is Trim for an offset with its Lineage, such as Page.Cursor.
	TrimCursor(ctx context.Context, cursor Cursor) (start int64, err error)

	// CreateTopic fails with ErrExists if the name is taken.
	CreateTopic(ctx context.Context, name string, config TopicConfig) error
	// DeleteTopic deletes a topic with its records.
	DeleteTopic(ctx context.Context, name string) error
	// Topics returns the sorted names of the topics that the caller may describe, without internal ones.
	Topics(ctx context.Context) ([]string, error)
	// Partitions describes the partitions of a topic, by number.
	Partitions(ctx context.Context, topic string) ([]Partition, error)

	// Commit stores the offsets at which a group continues. It fails with ErrConflict while the group has members.
	// If a leader reports that an offset is past the end of its log, it fails with ErrOutOfRange and stores nothing.
	// So it does if an offset is that of replaced records; see [Lineage].
	Commit(ctx context.Context, group, topic string, positions ...Position) error
	// CommitCursors is Commit for offsets with their Lineage, such as Page.Cursor. They must have the same topic.
	CommitCursors(ctx context.Context, group string, cursors ...Cursor) error
	// Committed returns a group's offsets for those partitions of a topic that have one. If the records before such
	// an offset have been replaced since the commit, the session's next read from it fails; see [Lineage].
	Committed(ctx context.Context, group, topic string) ([]Position, error)
	// CommittedCursors is Committed with the Lineage of each offset, so that a read on any session can check it.
	CommittedCursors(ctx context.Context, group, topic string) ([]Cursor, error)
}

// NoWait as ReadRequest.Wait returns what is readable now, even at an open transaction. So does any negative wait.
const NoWait time.Duration = -1

// AnyPartition lets Append choose the partition of each record.
const AnyPartition int32 = -1

// Offsets that stand for the ends of a partition. Latest is before the records of open transactions, so that a reader
// that starts there gets them.
const (
	Latest   int64 = -1
	Earliest int64 = -2
)

// Record is a record to append, or one that was read.
type Record struct {
	// Key and Value may be nil, which differs from empty.
	Key, Value []byte
	Headers    []record.Header
	// Timestamp has millisecond precision. For Append, zero means now.
	Timestamp time.Time
	// Offset is ignored by Append.
	Offset int64
}

// Header is a header of a record.
type Header = record.Header

// Position is an offset in a partition.
type Position struct {
	Partition int32
	Offset    int64
}

// Cursor is the next offset to read in a partition of a topic. It may be Earliest. For the end, take Next of a page
// that was read from Latest before the wait: a later read from Latest would miss the record that ended it.
type Cursor struct {
	Topic     string
	Partition int32
	Offset    int64
	// Lineage is that of the page whose Next is Offset.
	Lineage Lineage
}

// ReadRequest selects records of one partition.
type ReadRequest struct {
	Topic     string
	Partition int32
	// Offset is the first one to read, or Earliest or Latest.
	Offset int64
	// Wait is how long to wait if there are no records yet. Without it, an empty page means the end of the partition,
	// so a read that stands at an open transaction waits for it as Offsets does, unless Offset is Latest.
	// NoWait turns that off too. If the partition has no leader, the read fails with ErrUnavailable up to 30 seconds later.
	Wait time.Duration
	// BytesMax bounds the page, which can always hold one record. The default and maximum is 1 MiB.
	BytesMax int
	// RecordsMax bounds the number of records, unless it is 0.
	RecordsMax int
	// Uncommitted includes the records of open and aborted transactions.
	Uncommitted bool
	// Lineage is that of the page whose Next is Offset.
	Lineage Lineage
}

// Page is the result of a read. Records may be empty.
type Page struct {
	Records []Record
	// Next is the offset for the next read. Transactions and compaction leave gaps, which it skips.
	Next int64
	// Start and HighWatermark are the ends of the partition.
	Start, HighWatermark int64
	// Topic and Partition say where the records are from.
	Topic     string
	Partition int32
	// Lineage belongs to Next. Pass it on with the next read.
	Lineage Lineage
}

// Cursor returns the place after the page.
func (p Page) Cursor() Cursor {
	return Cursor{Topic: p.Topic, Partition: p.Partition, Offset: p.Next, Lineage: p.Lineage}
}

// TopicConfig describes a new topic. Zero values mean the broker's defaults.
type TopicConfig struct {
	Partitions        int32
	ReplicationFactor int16
	// Configs are topic settings such as retention.ms. A value may have a unit, as in "7d", and a very short retention needs one.
	Configs map[string]string
}

// Partition says which brokers hold a partition.
type Partition struct {
	// Leader is -1 if there is none.
	Leader           int32
	Replicas, InSync []int32
}
