package group

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/coord"
	"ringlog/meta"
)

// Records have Kafka's own formats. The key begins with its version, which says what kind of record it
// is; the value begins with the version of its layout.
//
//	key                                     value
//	0, 1  group, topic, partition           the committed offset, or a tombstone
//	2     group                             the metadata of a classic group
//	3-8, 16                                 the records of a consumer group (KIP-848)
//
// Message definitions come from kmsg, whose schema is Kafka's.
const (
	keyOffsetCommit    = 1
	keyOffsetCommitMax = 1 // 0 has the same layout and comes from very old brokers
	keyGroupMetadata   = 2
)

// storedTextBytesMax is how long a string in a record can be: requests have longer ones, and a record with such a one could not be read again, nor
// could its partition.
const storedTextBytesMax = math.MaxInt16

// The value version of offsets: 1 has the time of expiry that old clients can ask for, 3 is the last one that every
// tool reads, 4 adds the topic's id, which tells a commit for a topic from one for an earlier topic of that name.
const (
	valueOffsetCommitExpiry  = 1
	valueOffsetCommitPlain   = 3
	valueOffsetCommitTopicID = 4
)

// These number tagged fields of ours, which tools pass over, far from those that Kafka has.
const (
	// tagLossToldUntil is committed.lossToldUntil.
	tagLossToldUntil = 10_000
	// tagExpiry is committed.expireMillis of an offset that has the field above: the layout that has a place for it has no tags.
	tagExpiry = 10_001
)

// keyVersion returns the version at the head of a key.
func keyVersion(key []byte) (int16, bool) {
	if len(key) < 2 {
		return 0, false
	}
	version := int16(binary.BigEndian.Uint16(key))
	return version, version >= 0
}

// offsetKey returns the key of a group's offset for a partition.
func offsetKey(group, topic string, partition int32) []byte {
	return appendOffsetKey(make([]byte, 0, offsetKeyFixedBytes+len(group)+len(topic)), group, topic, partition)
}

func appendOffsetKey(dst []byte, group, topic string, partition int32) []byte {
	key := kmsg.OffsetCommitKey{Version: keyOffsetCommit, Group: group, Topic: topic, Partition: partition}
	return key.AppendTo(dst)
}

// Sizes without the text. That of a record includes the tagged topic id.
const (
	offsetKeyFixedBytes    = 2 + 2 + 2 + 4
	offsetRecordFixedBytes = offsetKeyFixedBytes + 2 + 8 + 4 + 3 + 8 + 19
)

// offsetRecord returns the record of a committed offset.
func offsetRecord(group, topic string, id meta.TopicID, at *committed) coord.Record {
	_, record := appendOffsetRecord(make([]byte, 0, offsetRecordFixedBytes+len(group)+len(topic)+len(at.metadata)), group, topic, id, at)
	return record
}

// appendOffsetRecord is offsetRecord with key and value appended to dst.
func appendOffsetRecord(dst []byte, group, topic string, id meta.TopicID, at *committed) ([]byte, coord.Record) {
	value := kmsg.OffsetCommitValue{
		Version: valueOffsetCommitPlain, Offset: at.offset, LeaderEpoch: at.leaderEpoch,
		Metadata: at.metadata, CommitTimestamp: at.commitMillis, ExpireTimestamp: -1, TopicID: id,
	}
	switch {
	case at.expireMillis != 0 && at.lossToldUntil == 0:
		value.Version, value.ExpireTimestamp = valueOffsetCommitExpiry, at.expireMillis
	case !id.IsZero(), at.lossToldUntil > 0:
		value.Version = valueOffsetCommitTopicID
	}
	if at.lossToldUntil > 0 {
		value.UnknownTags.Set(tagLossToldUntil, binary.AppendVarint(nil, at.lossToldUntil))
		if at.expireMillis != 0 {
			value.UnknownTags.Set(tagExpiry, binary.AppendVarint(nil, at.expireMillis))
		}
	}
	keyAt := len(dst)
	dst = appendOffsetKey(dst, group, topic, at.partition)
	valueAt := len(dst)
	dst = value.AppendTo(dst)
	return dst, coord.Record{Key: slices.Clip(dst[keyAt:valueAt]), Value: slices.Clip(dst[valueAt:]), TimestampMillis: at.commitMillis}
}

// offsetTombstone returns the record that makes the log forget an offset.
func offsetTombstone(group, topic string, partition int32, nowMillis int64) coord.Record {
	return coord.Record{Key: offsetKey(group, topic, partition), TimestampMillis: nowMillis}
}

// readOffset decodes a record of a committed offset; at is nil when it is a tombstone.
func readOffset(record coord.Record) (key kmsg.OffsetCommitKey, id meta.TopicID, at *committed, err error) {
	if err := key.ReadFrom(record.Key); err != nil {
		return key, id, nil, fmt.Errorf("%w: the key of a committed offset: %w", errRecord, err)
	}
	if record.Value == nil {
		return key, id, nil, nil
	}
	var value kmsg.OffsetCommitValue
	if err := value.ReadFrom(record.Value); err != nil {
		return key, id, nil, fmt.Errorf("%w: the offset of group %q for %s-%d: %w", errRecord, key.Group, key.Topic, key.Partition, err)
	}
	if value.Version > valueOffsetCommitTopicID {
		return key, id, nil, fmt.Errorf("%w: the offset of group %q for %s-%d has version %d of its layout, known are up to %d",
			errRecord, key.Group, key.Topic, key.Partition, value.Version, valueOffsetCommitTopicID)
	}
	at = &committed{partition: key.Partition, offset: value.Offset, leaderEpoch: -1, commitMillis: value.CommitTimestamp, metadata: value.Metadata}
	if value.Version >= valueOffsetCommitPlain {
		at.leaderEpoch = value.LeaderEpoch
	}
	if value.Version == valueOffsetCommitExpiry {
		at.expireMillis = max(value.ExpireTimestamp, 0)
	}
	value.UnknownTags.Each(func(tag uint32, field []byte) {
		number, size := binary.Varint(field)
		switch {
		case size <= 0:
		case tag == tagLossToldUntil:
			at.lossToldUntil = number
		case tag == tagExpiry:
			at.expireMillis = number
		}
	})
	return key, value.TopicID, at, nil
}
