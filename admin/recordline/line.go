// Package recordline has the JSON line in which consume, dump and exports print a record.
//
// This package is implementation, and can change in any release.
package recordline

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"ringlog/meta"
	"ringlog/record"
)

// Line is a record as one line of JSON: what consume writes, produce
// reads. Bytes that are no UTF-8 stand in the field with _base64; a key or value
// that is null (a tombstone) is null or absent, an empty one is "".
type Line struct {
	Topic       string     `json:"topic,omitempty"`
	Partition   *int32     `json:"partition,omitempty"`
	Offset      *int64     `json:"offset,omitempty"`
	Timestamp   *time.Time `json:"timestamp,omitempty"`
	AppendTime  bool       `json:"append_time,omitempty"` // the timestamp is the broker's
	Key         *string    `json:"key,omitempty"`
	KeyBase64   []byte     `json:"key_base64,omitempty"`
	Headers     []Header   `json:"headers,omitempty"`
	Value       *string    `json:"value"`
	ValueBase64 []byte     `json:"value_base64,omitempty"`
	// Says is what dump makes of a record of committed offsets; produce ignores it.
	Says string `json:"says,omitempty"`
}

// Header is a header of a Line.
type Header struct {
	Name        string  `json:"name"`
	NameBase64  []byte  `json:"name_base64,omitempty"` // replaces Name, which JSON cannot hold exactly
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
}

// NewHeader keeps binary names and values exact.
func NewHeader(name, value []byte) Header {
	h := Header{Name: string(name)}
	_, h.NameBase64 = SplitText(name)
	h.Value, h.ValueBase64 = SplitText(value)
	return h
}

// SplitText returns bytes as text where they are text, else as they are; null
// is neither.
func SplitText(data []byte) (text *string, raw []byte) {
	if data == nil {
		return nil, nil
	}
	if !utf8.Valid(data) {
		return nil, data
	}
	s := string(data)
	return &s, nil
}

// Stored returns the line of a record in a log. A negative partition is left out.
func Stored(topic string, partition int32, batch record.Batch, r *record.Record) Line {
	line := Line{Topic: topic, Offset: &r.Offset, AppendTime: batch.LogAppendTime()}
	if partition >= 0 {
		line.Partition = new(partition)
	}
	if line.Topic == meta.OffsetsTopic {
		line.Says = GroupRecord(r.Key, r.Value)
	}
	if batch.Control() {
		line.Says = ControlText(batch)
	}
	line.SetTimestamp(r.Timestamp)
	line.Key, line.KeyBase64 = SplitText(r.Key)
	line.Value, line.ValueBase64 = SplitText(r.Value)
	headers := r.Headers()
	for header, ok := headers.Next(); ok; header, ok = headers.Next() {
		line.Headers = append(line.Headers, NewHeader(header.Key, header.Value))
	}
	return line
}

// SetTimestamp takes Unix milliseconds.
func (l *Line) SetTimestamp(millis int64) {
	if timestamp := time.UnixMilli(millis).UTC(); 0 <= timestamp.Year() && timestamp.Year() <= 9999 {
		l.Timestamp = &timestamp
	} else { // producers choose it, and RFC 3339 cannot express it
		l.Says = strings.TrimPrefix(fmt.Sprint(l.Says, "; timestamp ", millis), "; ")
	}
}

// ControlText describes a control batch.
func ControlText(batch record.Batch) string {
	kind, serial, ok := batch.Marker()
	if !ok {
		return "control record of an unknown type"
	}
	name := [...]string{record.ControlAbort: "ABORT", record.ControlCommit: "COMMIT"}[kind]
	return fmt.Sprintf("%s marker of producer %d, epoch %d, transaction %d", name, batch.ProducerID(), batch.ProducerEpoch(), serial)
}

// TimeText writes Unix milliseconds as UTC.
func TimeText(millis int64) string {
	if millis < 0 {
		return "none"
	}
	return time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z")
}
