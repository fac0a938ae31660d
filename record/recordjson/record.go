// Package recordjson reads records from JSON as Ringlog, rpk, kcat and scripts write it. The CLI and the HTTP frontend
// share it, so that each accepts the output of the other.
//
// This package is implementation, and can change in any release.
package recordjson

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"ringlog/internal/base/seek"
	"ringlog/record"
)

// Base64Suffix ends the name of a field that holds binary data.
const Base64Suffix = "_base64"

// Record points into the text that it was read from.
type Record struct {
	Key, Value []byte
	Headers    []record.Header
	// Timestamp is zero if there is none.
	Timestamp time.Time
	// Topic, Partition and Offset are the unchecked texts of those fields, or nil.
	Topic, Partition, Offset []byte
	// HasValue tells a null value from a missing one.
	HasValue bool
	// HeaderObject says that the headers were the members of one object.
	HeaderObject bool
}

// PartitionNumber returns false if the partition is missing or is not one.
func (r *Record) PartitionNumber() (int32, bool) {
	n, ok := wholeNumber(r.Partition)
	return int32(n), ok && n >= 0 && n <= math.MaxInt32
}

// field is a member of a record or header.
type field uint8

const (
	key field = iota
	keyBase64
	value
	valueBase64
	payload
	name
	nameBase64
	headers
	timestamp
	ts
	topic
	partition
	offset
	// These describe the source of an exported record, and are ignored.
	_ // append_time
	_ // says
	_ // tstype
	_ // broker
	// These are only checked for edits.
	keyDecoded
	keyDecodedCRC
	valueDecoded
	valueDecodedCRC
	fieldCount
)

var fieldNames = [fieldCount]string{"key", "key_base64", "value", "value_base64", "payload", "name", "name_base64", "headers",
	"timestamp", "ts", "topic", "partition", "offset", "append_time", "says", "tstype", "broker",
	"key_decoded", "key_decoded_crc", "value_decoded", "value_decoded_crc"}

// fieldSet has one bit for each field.
type fieldSet uint32

const (
	headerFields fieldSet = 1<<key | 1<<keyBase64 | 1<<value | 1<<valueBase64 | 1<<name | 1<<nameBase64
	recordFields fieldSet = (1<<fieldCount - 1) &^ (1<<name | 1<<nameBase64)
)

// members is what one object has.
type members struct {
	seen    fieldSet
	content [fieldCount][]byte
}

// add finds a field regardless of case. It rejects an unknown one: a misspelt "value" would become a tombstone.
func (m *members) add(text []byte, allowed fieldSet) (field, error) {
	for f := range fieldCount {
		if len(text) != len(fieldNames[f]) || allowed&(1<<f) == 0 || !bytes.EqualFold(text, []byte(fieldNames[f])) {
			continue
		}
		if m.seen&(1<<f) != 0 {
			return f, fmt.Errorf("%q is given twice", text)
		}
		m.seen |= 1 << f
		return f, nil
	}
	return 0, fmt.Errorf(`unknown field %.64q; the data belongs in "value"`, text)
}

// oneOf returns the content of the only alternative that is not null.
func (m *members) oneOf(alternatives ...field) ([]byte, error) {
	found := alternatives[0]
	for _, f := range alternatives[1:] {
		if m.content[found] == nil {
			found = f
		} else if m.content[f] != nil {
			return nil, fmt.Errorf("both %q and %q are given", fieldNames[found], fieldNames[f])
		}
	}
	return m.content[found], nil
}

// Record reads one object.
func (s *Scanner) Record() (r Record, err error) {
	var m members
	var quoted [fieldCount]bool
	err = s.Object(func(text []byte) error {
		f, err := m.add(text, recordFields)
		switch {
		case err != nil:
		case f == headers:
			r.HeaderObject = s.Peek() == '{'
			r.Headers, err = s.headers()
		case f == keyDecoded || f == valueDecoded:
			m.content[f], err = s.raw()
		default:
			quoted[f] = s.Peek() == '"'
			m.content[f], err = s.field(f)
		}
		return err
	})
	if err != nil {
		return r, err
	}
	r.Topic, r.Partition, r.Offset = m.content[topic], m.content[partition], m.content[offset]
	clock := timestamp
	if m.content[timestamp] == nil {
		clock = ts
	}
	if r.Timestamp, err = r.parseTime(m.content[clock], quoted[clock]); err != nil {
		return r, err
	}
	r.HasValue = m.seen&(1<<value|1<<valueBase64|1<<payload) != 0
	if r.Key, err = m.oneOf(key, keyBase64); err == nil {
		r.Value, err = m.oneOf(value, valueBase64, payload)
	}
	return r, cmp.Or(err, m.checkDecoded(keyDecoded, keyDecodedCRC, r.Key), m.checkDecoded(valueDecoded, valueDecodedCRC, r.Value))
}

func (s *Scanner) field(f field) ([]byte, error) {
	quoted := s.Peek() == '"'
	content, err := s.Content()
	if content == nil || f != keyBase64 && f != valueBase64 && f != nameBase64 {
		return content, err
	}
	if !quoted { // some serializers write bytes as an array of numbers
		var data []byte
		if json.Unmarshal(content, &data) == nil {
			return data, nil
		}
	}
	if content, err = decodeBase64(content); err != nil || !quoted {
		return nil, errors.New(fieldNames[f] + " is not a base64 string")
	}
	return content, nil
}

// decodeBase64 accepts the standard and the URL alphabet, with or without padding. It overwrites text.
func decodeBase64(text []byte) ([]byte, error) {
	text = text[:len(bytes.TrimRight(text, "=\r\n"))] // TrimRight can return nil, which would be null
	encoding := base64.RawStdEncoding
	if bytes.IndexByte(text, '-') >= 0 || bytes.IndexByte(text, '_') >= 0 {
		encoding = base64.RawURLEncoding
	}
	n, err := encoding.Decode(text, text) // it writes behind what it has read
	return text[:n:n], err
}

// parseTime rejects numbers that are more likely seconds, microseconds or a date such as "20240131".
func (r *Record) parseTime(text []byte, quoted bool) (time.Time, error) {
	if text == nil {
		return time.Time{}, nil
	}
	if r.Offset != nil && r.Topic == nil && r.Partition == nil && !quoted { // read over HTTP, so this is what was stored
		if millis, err := strconv.ParseUint(string(text), 10, 63); err == nil {
			return time.UnixMilli(int64(millis)), nil
		}
	}
	if millis, ok := wholeNumber(text); ok {
		compactDate := quoted && len(text) == len("20240131")
		if millis >= record.NoTimestamp && millis < 1e13 && !seek.IsEpochSeconds(millis) && !compactDate {
			return time.UnixMilli(millis), nil
		}
	} else if at, ok := seek.ParseDate(string(text)); ok {
		return at, nil
	}
	return time.Time{}, fmt.Errorf("timestamp %.64q is neither an RFC 3339 time nor epoch milliseconds (13 digits)", text)
}

// wholeNumber also reads 3.0 and 1.7e12: pandas writes a column with missing values as floats.
func wholeNumber(text []byte) (int64, bool) {
	number, err := strconv.ParseFloat(string(text), 64)
	return int64(number), err == nil && number == math.Trunc(number) && math.Abs(number) < 1<<53
}
