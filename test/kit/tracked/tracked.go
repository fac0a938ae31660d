// Package tracked connects a franz-go client to the checker of acknowledged records, [history.History].
// A record's key has its ID and the checksum of its topic and value, so a test may send any value.
package tracked

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/history"
)

// Partitioner is the option that a producer of tracked records needs.
func Partitioner() kgo.Opt { return kgo.RecordPartitioner(kgo.ManualPartitioner()) }

// Topic is the history of one topic. It is safe for concurrent use.
type Topic struct {
	*history.History
	Name string
}

// NewTopic returns the history of a topic that is still empty.
func NewTopic(name string) *Topic { return &Topic{history.New(), name} }

// key covers the topic, because the topics of one test use the same IDs.
func key(topic string, id history.ID, value []byte) []byte {
	return fmt.Appendf(nil, "%d/%08x", id, crc32.Update(crc32.ChecksumIEEE([]byte(topic)), crc32.IEEETable, value))
}

// Identify returns the record as the history knows it. The ID is negative if the record is corrupt or not tracked.
func Identify(record *kgo.Record) history.Record {
	number, _, _ := bytes.Cut(record.Key, []byte("/"))
	id, err := strconv.Atoi(string(number))
	if err != nil || !bytes.Equal(record.Key, key(record.Topic, history.ID(id), record.Value)) {
		id = -1
	}
	return history.Record{Partition: record.Partition, Offset: record.Offset, ID: history.ID(id)}
}

// NewRecord returns a record that counts as sent. The records of one producer must be sent in the order of these calls.
func (t *Topic) NewRecord(producer string, partition int, value []byte) *kgo.Record {
	id := t.Send(history.Stream{Producer: producer, Partition: int32(partition)})
	return &kgo.Record{Topic: t.Name, Partition: int32(partition), Key: key(t.Name, id, value), Value: value}
}

// Settle is the callback for [kgo.Client.Produce]. After an error, the record's outcome stays unknown.
// It ignores records that NewRecord did not make.
func (t *Topic) Settle(record *kgo.Record, err error) {
	if id := Identify(record).ID; err == nil && id >= 0 {
		t.Acknowledge(id, record.Offset, 0)
	}
}

// Produce sends records, waits for all responses and returns the first error.
func (t *Topic) Produce(ctx context.Context, client *kgo.Client, records ...*kgo.Record) error {
	results := client.ProduceSync(ctx, records...)
	for _, result := range results {
		t.Settle(result.Record, result.Err)
	}
	return results.FirstErr()
}

// Verify reads the topic up to its end offsets and checks it without allowances. The producers must have stopped,
// and the consumer must be set to read this topic alone, from its start. It fails if nothing was acknowledged.
func (t *Topic) Verify(ctx context.Context, consumer *kgo.Client) error {
	if t.Acknowledged() == 0 {
		return fmt.Errorf("topic %s: no record was acknowledged, so there is nothing to check", t.Name)
	}
	var ends kadm.ListedOffsets
	err := devcluster.Await(ctx, "the end offsets of "+t.Name, func(ctx context.Context) (err error) {
		if ends, err = kadm.NewClient(consumer).ListEndOffsets(ctx, t.Name); err != nil {
			return err
		}
		return ends.Error()
	})
	if err != nil {
		return err
	}
	unread := map[int32]int64{} // the end offsets that the consumer has not reached
	ends.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			unread[end.Partition] = end.Offset
		}
	})
	var final []history.Record
	for len(unread) > 0 {
		fetches := consumer.PollFetches(ctx)
		err := fetches.Err()
		if _, rejoins := errors.AsType[*kgo.ErrGroupSession](err); err != nil && !rejoins {
			return fmt.Errorf("reading %s up to the offsets %v: %w", t.Name, unread, err)
		}
		for record := range fetches.RecordsAll() {
			final = append(final, Identify(record))
			if record.Offset+1 >= unread[record.Partition] {
				delete(unread, record.Partition)
			}
		}
	}
	if err := t.Check(final).Err(); err != nil {
		return fmt.Errorf("topic %s: %w", t.Name, err)
	}
	return nil
}
