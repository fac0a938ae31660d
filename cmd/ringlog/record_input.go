package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/seek"
)

// inputRecord is a record as `ringlog consume --json`, `rpk topic consume` or `kcat -J` prints it.
type inputRecord struct {
	jsonRecord
	Key       *jsonText   `json:"key"`
	Value     *jsonText   `json:"value"`
	Headers   jsonHeaders `json:"headers"`
	Timestamp *jsonText   `json:"timestamp"`
	Partition *jsonText   `json:"partition"`
	Offset    *jsonText   `json:"offset"`

	// kcat's fields.
	Payload *jsonText `json:"payload"`
	TS      *jsonText `json:"ts"`
	TSType  string    `json:"tstype"`
	Broker  *jsonText `json:"broker"`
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
		return nil, fmt.Errorf("invalid JSON record: %v%s", err, syntaxHint(text, err)) // not wrapped: io.EOF would be blamed on the broker
	case line == nil:
		return nil, errors.New("invalid JSON record: expected an object, got null")
	case line.Value != nil && line.Payload != nil:
		return nil, errors.New(`both "value" and "payload" are given`)
	case keepPartition && line.Partition == nil:
		return nil, errors.New(`--keep-partitions needs a "partition" in every line`)
	}
	if err := checkRepeatedFields(text); err != nil {
		return nil, fmt.Errorf("invalid JSON record: %w", err)
	}
	record = &kgo.Record{Partition: -1, Headers: line.Headers}
	if keepPartition {
		partition, ok := wholeNumber(string(*line.Partition))
		if !ok || partition < 0 || partition > math.MaxInt32 {
			return nil, fmt.Errorf(`--keep-partitions needs a "partition" in every line, and %q is not a partition number`, *line.Partition)
		}
		record.Partition = int32(partition)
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

// syntaxHint names the common ways in which a line is almost JSON.
func syntaxHint(text []byte, err error) string {
	if bytes.Contains(text, []byte("}\r{")) {
		return "; lines must end in LF or CRLF, not CR alone"
	}
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	if !ok {
		return ""
	}
	at := max(min(int(syntax.Offset), len(text))-1, 0)
	switch before, rest := strings.TrimSpace(string(text[:at])), string(text[at:]); {
	case strings.HasPrefix(rest, "NaN"), strings.HasPrefix(rest, "Infinity"):
		return "; JSON has no NaN or Infinity, write null or leave the field out"
	case strings.HasSuffix(before, ",") && strings.IndexAny(rest, "}]") == 0:
		return "; remove the trailing comma"
	case strings.IndexAny(rest, "/#`") == 0:
		return "; remove comments and Markdown fences"
	}
	return ""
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
	if at, ok := seek.ParseDate(text); ok {
		return at, nil
	}
	millis, ok := wholeNumber(text)
	if !ok || millis < -1 || millis >= 1e13 || seek.IsEpochSeconds(millis) {
		return time.Time{}, fmt.Errorf("timestamp %q is neither an RFC 3339 time nor epoch milliseconds (13 digits)", text)
	}
	return time.UnixMilli(millis), nil
}

// wholeNumber also reads 3.0 and 1.7e12: pandas writes a column with missing values as floats.
func wholeNumber(text string) (int64, bool) {
	number, err := strconv.ParseFloat(text, 64)
	return int64(number), err == nil && number == math.Trunc(number) && math.Abs(number) < 1<<53
}

// jsonMember is a name and value in an object.
type jsonMember struct {
	name  string
	value *jsonText
}

// jsonMembers returns the members of an object in order, including repeated names.
func jsonMembers(object []byte) (members []jsonMember, err error) {
	decoder := json.NewDecoder(bytes.NewReader(object))
	if start, err := decoder.Token(); err != nil || start != json.Delim('{') {
		return nil, err
	}
	for decoder.More() {
		name, err := decoder.Token()
		member := jsonMember{name: fmt.Sprint(name)}
		if err = cmp.Or(err, decoder.Decode(&member.value)); err != nil {
			return nil, err
		}
		members = append(members, member)
	}
	return members, nil
}

// checkRepeatedFields rejects an object of which package json would keep only the last value.
// Like that package, it ignores case.
func checkRepeatedFields(object []byte) error {
	members, err := jsonMembers(object)
	for i, member := range members {
		if slices.ContainsFunc(members[:i], func(earlier jsonMember) bool { return strings.EqualFold(earlier.name, member.name) }) {
			return fmt.Errorf("%q is given twice", member.name)
		}
	}
	return err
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
		flat []*jsonText
		list []json.RawMessage
	)
	add := func(name string, text *string, raw []byte) {
		value, conflict := joinText("header "+name, text, raw)
		*h, err = append(*h, kgo.RecordHeader{Key: name, Value: value}), cmp.Or(err, conflict)
	}
	switch {
	case data[0] == '{':
		var members []jsonMember
		members, err = jsonMembers(data)
		slices.SortStableFunc(members, func(a, b jsonMember) int { return strings.Compare(a.name, b.name) })
		for _, member := range members {
			add(member.name, (*string)(member.value), nil)
		}
	case json.Unmarshal(data, &list) != nil:
		return errors.New(`"headers" must be a list or an object`)
	case len(list) > 0 && list[0][0] == '"':
		err = json.Unmarshal(data, &flat)
		for pair := range slices.Chunk(flat, 2) {
			if len(pair) < 2 || pair[0] == nil {
				return errors.New(`"headers" must alternate names and values`)
			}
			add(string(*pair[0]), (*string)(pair[1]), nil)
		}
	default:
		for _, object := range list {
			var header struct {
				jsonHeader
				Key   string    `json:"key"`
				Value *jsonText `json:"value"`
			}
			if object[0] != '{' {
				return errors.New(`"headers" must be objects, or alternate names and values`)
			}
			if err := decodeStrictly(object, &header); err != nil {
				return err
			}
			err = cmp.Or(err, checkRepeatedFields(object))
			add(cmp.Or(string(header.NameBase64), header.Name, header.Key), (*string)(header.Value), header.ValueBase64)
		}
	}
	return err
}
