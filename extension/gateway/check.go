package gateway

import (
	"encoding/binary"

	"ringlog/extension"
	"ringlog/meta"
	"ringlog/record"
)

const (
	// batchBytesMax bounds a batch of several records.
	batchBytesMax = 1 << 20
	// deltaBytesMax is how much more a record can take behind the first of its batch.
	deltaBytesMax = binary.MaxVarintLen64 + binary.MaxVarintLen32
)

// checkRecords applies the topic's rules before anything is stored, since an append may take several batches.
// It returns the size that counts against the quota.
func checkRecords(config *meta.TopicConfig, records []extension.Record, nowMillis int64) (bytes int, err error) {
	for i := range records {
		r := &records[i]
		size, timestamp := recordBytes(r), timestampOf(r, nowMillis)
		switch {
		case record.HeaderBytes+size > int(config.MessageBytesMax):
			return 0, failRecord(i, extension.ErrTooLarge, "it takes %d bytes, and max.message.bytes of the topic is %d", record.HeaderBytes+size, config.MessageBytesMax)
		case config.Compact && r.Key == nil:
			return 0, failRecord(i, extension.ErrInvalid, "a compacted topic requires a key")
		case timestamp < 0:
			return 0, failRecord(i, extension.ErrInvalid, "the timestamp is before 1970")
		case config.LogAppendTime:
		case timestamp-nowMillis > config.TimestampAfterMaxMillis:
			return 0, failRecord(i, extension.ErrInvalid, "timestamp %d ms is further ahead than message.timestamp.after.max.ms allows", timestamp)
		case nowMillis-timestamp > config.TimestampBeforeMaxMillis:
			return 0, failRecord(i, extension.ErrInvalid, "timestamp %d ms is older than message.timestamp.before.max.ms allows", timestamp)
		}
		bytes += size
	}
	return record.HeaderBytes + bytes, nil
}

func timestampOf(r *extension.Record, nowMillis int64) int64 {
	if r.Timestamp.IsZero() {
		return nowMillis
	}
	return r.Timestamp.UnixMilli()
}

// recordBytes is the encoded size of r as the first record of a batch.
func recordBytes(r *extension.Record) int {
	const attributesAndDeltas = 3
	size := attributesAndDeltas + withLength(len(r.Key)) + withLength(len(r.Value)) + varintBytes(len(r.Headers))
	for _, h := range r.Headers {
		size += withLength(len(h.Key)) + withLength(len(h.Value))
	}
	return withLength(size)
}

func withLength(bytes int) int { return varintBytes(bytes) + bytes }

func varintBytes(n int) int {
	var scratch [binary.MaxVarintLen64]byte
	return binary.PutVarint(scratch[:], int64(n))
}
