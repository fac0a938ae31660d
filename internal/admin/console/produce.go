package console

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"ringlog/broker"
	"ringlog/internal/base/keyhash"
	"ringlog/internal/security"
	"ringlog/meta"
	"ringlog/record"
)

type produceRequest struct {
	Topic     [16]byte
	Partition int32
	Batch     []byte
}

type produceResult struct {
	Offset int64
	// Invalid says why the topic does not take the record.
	Invalid string
}

// produce appends one record with acks=all. It does not retry, so it writes no duplicate.
func (c *Console) produce(r *request) (*outcome, error) {
	topic, err := c.requireTopic(r, meta.OpWrite)
	if err != nil {
		return nil, err
	}
	if topic.ReadOnly() {
		return nil, conflict("the topic is a mirror's copy, and read-only until it is promoted")
	}
	key, badKey := r.payload("key")
	value, badValue := r.payload("value")
	pairs, badHeaders := r.lines("headers")
	fallback := rand.IntN(len(topic.Partitions))
	if len(key) == 0 {
		key = nil
	} else {
		fallback = keyhash.Partition(key, len(topic.Partitions))
	}
	partition, badPartition := r.integer("partition", int64(fallback), 0, int64(len(topic.Partitions)-1))
	if err := cmp.Or(badKey, badValue, badHeaders, badPartition); err != nil {
		return nil, err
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
	var builder record.Builder
	builder.Reset(record.BuilderOptions{})
	builder.Append(c.Broker().Now(), key, value, headers...)
	batch, err := builder.Build()
	if limit := int(topic.Config.MessageBytesMax); len(batch) > limit {
		return nil, invalid("the record takes %d bytes, but the topic's max.message.bytes is %d", len(batch), limit)
	}
	if err = cmp.Or(err, r.Reserve(security.ProduceRate, len(batch))); err != nil {
		return nil, err
	}
	leader := topic.Partitions[partition].Leader
	if leader == meta.NoLeader {
		return nil, fmt.Errorf("partition %d has no leader", partition)
	}
	result, err := ask(r, c.produceQuery, leader, produceRequest{topic.ID, int32(partition), batch})
	if err != nil {
		return nil, fmt.Errorf("the record was not acknowledged, and may or may not be stored: %w", err)
	}
	if result.Invalid != "" {
		return nil, invalid("%s", result.Invalid)
	}
	next := link("produce", "topic", topic.Name)
	if r.Allows(meta.OpRead, meta.ACLTopic, topic.Name) {
		next = link("record", "topic", topic.Name, "partition", partition, "offset", result.Offset)
	}
	return &outcome{Topic: topic.Name, Partition: new(int32(partition)), Offset: &result.Offset, next: next}, nil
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

func (c *Console) serveProduce(ctx context.Context, q produceRequest) (produceResult, error) {
	topic, err := c.Broker().TopicByID(q.Topic)
	if err != nil {
		return produceResult{}, err
	}
	produce, done := c.Broker().NewProduce(), make(chan broker.ProducePart, 1)
	*produce.Add() = broker.ProducePart{Topic: topic, Partition: q.Partition, Records: q.Batch}
	produce.Acks, produce.Timeout, produce.Consumed = broker.AcksAll, changeTimeout*3/4, func() {}
	produce.Done = func(p *broker.Produce) {
		done <- p.Parts[0]
		p.Release()
	}
	produce.Start()
	select {
	case part := <-done:
		if _, is := errors.AsType[*record.InvalidError](part.Err); is || errors.Is(part.Err, broker.ErrBatchTooLarge) || errors.Is(part.Err, broker.ErrInternalTopic) {
			return produceResult{Invalid: part.Err.Error()}, nil
		}
		return produceResult{Offset: part.BaseOffset}, part.Err
	case <-ctx.Done():
		return produceResult{}, ctx.Err()
	}
}
