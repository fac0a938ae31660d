package main

import (
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// jsonRecord is a record as one line of JSON: what consume writes, produce
// reads. Bytes that are no UTF-8 stand in the field with _base64; a key or value
// that is null (a tombstone) is null or absent, an empty one is "".
type jsonRecord struct {
	Topic       string       `json:"topic,omitempty"`
	Partition   *int32       `json:"partition,omitempty"`
	Offset      *int64       `json:"offset,omitempty"`
	Timestamp   *time.Time   `json:"timestamp,omitempty"`
	AppendTime  bool         `json:"append_time,omitempty"` // the timestamp is the broker's
	Key         *string      `json:"key,omitempty"`
	KeyBase64   []byte       `json:"key_base64,omitempty"`
	Headers     []jsonHeader `json:"headers,omitempty"`
	Value       *string      `json:"value"`
	ValueBase64 []byte       `json:"value_base64,omitempty"`
	// Says is what dump makes of a record of committed offsets; produce ignores it.
	Says string `json:"says,omitempty"`
}

type jsonHeader struct {
	Name        string  `json:"name"`
	NameBase64  []byte  `json:"name_base64,omitempty"` // replaces Name, which JSON cannot hold exactly
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
}

// toJSON returns a fetched record.
func toJSON(record *kgo.Record) jsonRecord {
	line := jsonRecord{
		Topic:      record.Topic,
		Partition:  &record.Partition,
		Offset:     &record.Offset,
		AppendTime: record.Attrs.TimestampType() == 1,
	}
	timestamp := record.Timestamp.UTC()
	line.Timestamp = &timestamp
	line.Key, line.KeyBase64 = splitText(record.Key)
	line.Value, line.ValueBase64 = splitText(record.Value)
	for _, header := range record.Headers {
		line.Headers = append(line.Headers, headerToJSON([]byte(header.Key), header.Value))
	}
	return line
}

func headerToJSON(name, value []byte) jsonHeader {
	h := jsonHeader{Name: string(name)}
	_, h.NameBase64 = splitText(name)
	h.Value, h.ValueBase64 = splitText(value)
	return h
}

// splitText returns bytes as text where they are text, else as they are; null
// is neither.
func splitText(data []byte) (text *string, raw []byte) {
	if data == nil {
		return nil, nil
	}
	if !utf8.Valid(data) {
		return nil, data
	}
	s := string(data)
	return &s, nil
}
