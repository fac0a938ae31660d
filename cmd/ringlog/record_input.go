package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// inputRecord is a record as `ringlog consume --json`, `rpk topic consume` or `kcat -J` prints it.
type inputRecord struct {
	jsonRecord
	Key       *jsonText   `json:"key"`
	Value     *jsonText   `json:"value"`
	Headers   jsonHeaders `json:"headers"`
	Timestamp *jsonText   `json:"timestamp"`

	// kcat's fields.
	Payload *jsonText `json:"payload"`
	TS      *jsonText `json:"ts"`
	TSType  string    `json:"tstype"`
	Broker  int32     `json:"broker"`
}

// fromJSON parses one object into a record. Its topic and offset are ignored, and its partition is
// used only on request, because the destination may have other partitions.
func fromJSON(text []byte, keepPartition bool) (record *kgo.Record, err error) {
	if !isText(text) {
		return nil, errors.New(`the input is not valid UTF-8: put binary data into "key_base64" and "value_base64"`)
	}
	var line *inputRecord
	switch err := decodeStrictly(text, &line); {
	case bytes.HasPrefix(text, []byte("[")):
		return nil, errors.New("expected one object per line, got an array; convert it with jq -c '.[]'")
	case err != nil:
		return nil, fmt.Errorf("invalid JSON record: %v", err) // not wrapped: io.EOF would be blamed on the broker
	case line == nil:
		return nil, errors.New("invalid JSON record: expected an object, got null")
	case line.Value != nil && line.Payload != nil:
		return nil, errors.New(`both "value" and "payload" are given`)
	case keepPartition && (line.Partition == nil || *line.Partition < 0):
		return nil, errors.New(`--keep-partitions needs a "partition" in every line`)
	}
	record = &kgo.Record{Partition: -1, Headers: line.Headers}
	if keepPartition {
		record.Partition = *line.Partition
	}
	if record.Key, err = joinText("key", (*string)(line.Key), line.KeyBase64); err != nil {
		return nil, err
	}
	if record.Value, err = joinText("value", (*string)(cmp.Or(line.Value, line.Payload)), line.ValueBase64); err != nil {
		return nil, err
	}
	if timestamp := cmp.Or(line.Timestamp, line.TS); timestamp != nil {
		record.Timestamp, err = parseRecordTime(string(*timestamp))
	}
	return record, err
}

// decodeStrictly rejects unknown fields: a misspelt "value" would otherwise become a tombstone.
func decodeStrictly[T any](text []byte, into *T) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	if wrong, is := errors.AsType[*json.UnmarshalTypeError](err); is { // its message names Go types
		if wrong.Field == "" {
			return fmt.Errorf("expected an object, got %s", wrong.Value)
		}
		return fmt.Errorf("%q cannot be of type %s", wrong.Field[strings.LastIndexByte(wrong.Field, '.')+1:], wrong.Value)
	}
	if _, end := decoder.Token(); err == nil && !errors.Is(end, io.EOF) {
		return errors.New("unexpected text after the object")
	}
	return err
}

func parseRecordTime(text string) (time.Time, error) {
	if at, ok := parseDate(text); ok {
		return at, nil
	}
	millis, err := strconv.ParseInt(text, 10, 64)
	if err != nil || millis < -1 || millis >= 1e13 || isEpochSeconds(millis) {
		return time.Time{}, fmt.Errorf("timestamp %q is neither an RFC 3339 time nor epoch milliseconds (13 digits)", text)
	}
	return time.UnixMilli(millis), nil
}

// jsonText is the content of a JSON string, or the exact text of any other JSON value.
type jsonText string

// UnmarshalJSON implements json.Unmarshaler.
func (t *jsonText) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		return json.Unmarshal(data, (*string)(t))
	}
	*t = jsonText(data)
	return nil
}

// jsonHeaders are a list of objects, kcat's list of alternating names and values, or one object.
type jsonHeaders []kgo.RecordHeader

// UnmarshalJSON implements json.Unmarshaler.
func (h *jsonHeaders) UnmarshalJSON(data []byte) (err error) {
	var (
		object map[string]*jsonText
		flat   []*string
		list   []struct {
			jsonHeader
			Key string `json:"key"`
		}
	)
	add := func(name string, text *string, raw []byte) {
		value, conflict := joinText("header "+name, text, raw)
		*h, err = append(*h, kgo.RecordHeader{Key: name, Value: value}), cmp.Or(err, conflict)
	}
	switch {
	case json.Unmarshal(data, &object) == nil:
		for _, name := range slices.Sorted(maps.Keys(object)) {
			add(name, (*string)(object[name]), nil)
		}
	case json.Unmarshal(data, &flat) == nil:
		for pair := range slices.Chunk(flat, 2) {
			if len(pair) < 2 || pair[0] == nil {
				return errors.New(`"headers" must alternate names and values`)
			}
			add(*pair[0], pair[1], nil)
		}
	default:
		err = decodeStrictly(data, &list)
		for _, header := range list {
			add(cmp.Or(header.Name, header.Key), header.Value, header.ValueBase64)
		}
	}
	return err
}
