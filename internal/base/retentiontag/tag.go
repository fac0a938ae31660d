// Package retentiontag encodes a tagged field of ListOffsets partitions by which `ringlog lag` asks
// from when retention counts for a record. Kafka's protocol has no field for the time of an append,
// and other brokers ignore the tag.
package retentiontag

import (
	"encoding/binary"
	"time"
)

// tag is far above the numbers that Kafka assigns.
const tag = 0x524c

// Tags are the tagged fields of a message: a *kmsg.Tags.
type Tags interface {
	Set(key uint32, value []byte)
	Each(func(key uint32, value []byte))
}

// SetRequest names the record by its offset and timestamp.
func SetRequest(tags Tags, offset, timestamp int64) {
	tags.Set(tag, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(offset)), uint64(timestamp)))
}

// Request reads what SetRequest wrote.
func Request(tags Tags) (offset, timestamp int64, ok bool) {
	tags.Each(func(key uint32, value []byte) {
		if key == tag && len(value) == 16 {
			offset, timestamp, ok = int64(binary.BigEndian.Uint64(value)), int64(binary.BigEndian.Uint64(value[8:])), true
		}
	})
	return offset, timestamp, ok
}

// SetResponse writes the time in Unix milliseconds.
func SetResponse(tags Tags, millis int64) {
	tags.Set(tag, binary.BigEndian.AppendUint64(nil, uint64(millis)))
}

// Response reads what SetResponse wrote, or returns the zero time.
func Response(tags Tags) (since time.Time) {
	tags.Each(func(key uint32, value []byte) {
		if key == tag && len(value) == 8 {
			since = time.UnixMilli(int64(binary.BigEndian.Uint64(value)))
		}
	})
	return since
}
