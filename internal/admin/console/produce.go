package console

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strings"

	"ringlog/extension"
	"ringlog/meta"
	"ringlog/record"
)

// produce appends one record with acks=all.
func (c *Console) produce(r *request) (*outcome, error) {
	name, badName := r.topicName()
	key, badKey := r.payload("key")
	value, badValue := r.payload("value")
	pairs, badHeaders := r.lines("headers")
	partition, badPartition := r.integer("partition", int64(extension.AnyPartition), 0, math.MaxInt32)
	if err := cmp.Or(badName, badKey, badValue, badHeaders, badPartition); err != nil {
		return nil, err
	}
	if len(key) == 0 {
		key = nil
	}
	if r.flag("tombstone") {
		if len(value) > 0 {
			return nil, invalid("a tombstone has no value")
		}
		value = nil
	}
	var headers []record.Header
	for _, pair := range pairs {
		headers = append(headers, record.Header{Key: []byte(pair[0]), Value: []byte(pair[1])})
	}
	at, err := c.operator(r).Produce(r.ctx, name, int32(partition), extension.Record{Key: key, Value: value, Headers: headers})
	if errors.Is(err, extension.ErrUnavailable) || errors.Is(err, extension.ErrStorage) {
		return nil, fmt.Errorf("the record was not acknowledged, and may or may not be stored: %w", err)
	}
	next := link("produce", "topic", name)
	if r.Allows(meta.OpRead, meta.ACLTopic, name) {
		next = link("record", "topic", name, "partition", at.Partition, "offset", at.Offset)
	}
	return &outcome{Topic: name, Partition: &at.Partition, Offset: &at.Offset, next: next}, err
}

// payload decodes a key or value. The encoding "lines" undoes what browsers do to the line breaks of a text area.
func (r *request) payload(name string) ([]byte, error) {
	switch text := r.form.Get(name); r.text("encoding") {
	case "", "raw":
		return []byte(text), nil
	case "lines":
		return []byte(strings.ReplaceAll(text, "\r\n", "\n")), nil
	case "hex":
		data, err := hex.AppendDecode([]byte{}, []byte(strings.Join(strings.Fields(text), "")))
		if err != nil {
			return nil, invalid("the %s is not hexadecimal", name)
		}
		return data, nil
	}
	return nil, invalid("encoding must be raw, lines or hex")
}
