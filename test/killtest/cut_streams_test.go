package killtest

// Streams add to the load of TestCut what its subjects lack: transactions, batches that bypass the commit journal,
// a relaxed topic, and segments that are deleted and recycled.

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/history"
	"ringlog/internal/base/pacing"
)

const streamPartitions = 2

// stream is a topic with one producer, which sends a record to each partition and waits for both.
type stream struct {
	topic         string
	valueBytesMax int
	pauseMax      time.Duration
	transactional bool
	// relaxed streams may lose acknowledged records. What remains must still be intact and stored once.
	relaxed bool

	options   []kgo.Opt
	history   *history.History
	successes atomic.Int64

	// A record is deleted after two checks. ends are the offsets at which the last check ended.
	deleted []history.Record
	ends    [streamPartitions]int64
}

func newStreams() []*stream {
	return []*stream{
		{topic: "transactions", valueBytesMax: 2 << 10, pauseMax: 2 * time.Millisecond, transactional: true},
		{topic: "bulk", valueBytesMax: 700 << 10, pauseMax: 100 * time.Millisecond},
		{topic: "relaxed", valueBytesMax: 32 << 10, pauseMax: 20 * time.Millisecond, relaxed: true},
	}
}

func (s *stream) create(t *testing.T, address string) {
	t.Helper()
	configs := map[string]*string{"segment.bytes": new("1048576")}
	if s.relaxed {
		configs["flush.messages"] = new("1000000")
	}
	if _, err := kadm.NewClient(newClient(t, address)).CreateTopic(t.Context(), streamPartitions, 1, configs, s.topic); err != nil {
		t.Fatalf("creating topic %s: %v", s.topic, err)
	}
	s.history = history.New()
	s.options = []kgo.Opt{kgo.DefaultProduceTopic(s.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression())}
	if s.transactional {
		s.options = append(s.options, kgo.TransactionalID(s.topic))
	}
}

// value follows from the id, and no two of its sectors are alike.
func (s *stream) value(id history.ID) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(id))
	source := rand.NewChaCha8(seed)
	random := rand.New(source)
	value := make([]byte, 1+random.IntN(s.valueBytesMax>>random.IntN(4)))
	source.Read(value)
	return value
}

// run produces until a request fails or ctx ends.
func (s *stream) run(ctx context.Context, client *kgo.Client, random *rand.Rand) error {
	context.AfterFunc(ctx, client.Close) // nothing else interrupts an idempotent send
	for {
		var err error
		if s.transactional {
			err = s.transact(ctx, client, random.IntN(3) > 0)
		} else {
			err = s.produce(ctx, client)
		}
		if err != nil {
			return err
		}
		s.successes.Add(1)
		if err := pacing.Sleep(ctx, time.Duration(random.Int64N(int64(s.pauseMax)))); err != nil {
			return err
		}
	}
}

func (s *stream) nextRecords() (ids []history.ID, records []*kgo.Record) {
	for partition := range int32(streamPartitions) {
		id := s.history.Send(history.Stream{Producer: s.topic, Partition: partition})
		ids = append(ids, id)
		records = append(records, &kgo.Record{Partition: partition, Key: strconv.AppendInt(nil, int64(id), 10), Value: s.value(id)})
	}
	return ids, records
}

func (s *stream) produce(ctx context.Context, client *kgo.Client) error {
	ids, records := s.nextRecords()
	results := client.ProduceSync(ctx, records...)
	for _, result := range results {
		if result.Err == nil && !s.relaxed {
			s.history.Acknowledge(ids[result.Record.Partition], result.Record.Offset, 0)
		}
	}
	return results.FirstErr()
}

func (s *stream) transact(ctx context.Context, client *kgo.Client, commit bool) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	ids, records := s.nextRecords()
	outcome := history.Aborted // unless a commit is requested
	defer func() { s.history.EndTransaction(ids, outcome) }()
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	if !commit {
		return client.EndTransaction(ctx, kgo.TryAbort)
	}
	outcome = history.Unknown
	if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	outcome = history.Committed
	return nil
}

// check judges the topic, and returns the number of records that were ever acknowledged as durable.
func (s *stream) check(t *testing.T, address string) int64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	client := newClient(t, address, append(s.options, kgo.ConsumeTopics(s.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))...)
	defer client.Close()
	ends, err := s.seal(ctx, client)
	if err != nil {
		t.Fatalf("%s rejects records: %v", s.topic, err)
	}
	found, err := s.read(ctx, client, ends)
	if err != nil {
		t.Fatalf("reading %s up to %v: %v", s.topic, ends, err)
	}
	result := s.history.Check(append(s.deleted, found...), history.Gaps, history.LateUnknowns)
	if err := result.Err(); err != nil {
		t.Errorf("%s: %v", s.topic, err)
	}
	if !s.relaxed {
		if err := s.deleteChecked(ctx, kadm.NewClient(client), found); err != nil {
			t.Fatalf("deleting records of %s: %v", s.topic, err)
		}
	}
	s.ends = ends
	return int64(result.Acknowledged)
}

// seal appends a record without a key to each partition, and returns their offsets.
// Its transactional id ends the transaction that the cut has left open.
func (s *stream) seal(ctx context.Context, client *kgo.Client) (ends [streamPartitions]int64, err error) {
	if s.transactional {
		if err := client.BeginTransaction(); err != nil {
			return ends, err
		}
	}
	for partition := range int32(streamPartitions) {
		record := &kgo.Record{Partition: partition}
		if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
			return ends, err
		}
		ends[partition] = record.Offset
	}
	if s.transactional {
		err = client.EndTransaction(ctx, kgo.TryCommit)
	}
	return ends, err
}

func (s *stream) read(ctx context.Context, client *kgo.Client, ends [streamPartitions]int64) (found []history.Record, err error) {
	for left := len(ends); left > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for record := range fetches.RecordsAll() {
			if record.Offset == ends[record.Partition] {
				left--
			}
			if record.Key != nil {
				found = append(found, history.Record{Partition: record.Partition, Offset: record.Offset, ID: s.identify(record)})
			}
		}
	}
	return found, nil
}

// identify returns -1 for a corrupt record.
func (s *stream) identify(record *kgo.Record) history.ID {
	id, err := strconv.Atoi(string(record.Key))
	if err != nil || !bytes.Equal(record.Value, s.value(history.ID(id))) {
		return -1
	}
	return history.ID(id)
}

// deleteChecked deletes the records that the previous check has seen too. If they come back, they count as duplicates.
func (s *stream) deleteChecked(ctx context.Context, admin *kadm.Client, found []history.Record) error {
	for _, record := range found {
		if record.Offset < s.ends[record.Partition] {
			s.deleted = append(s.deleted, record)
		}
	}
	var offsets kadm.Offsets
	for partition, end := range s.ends {
		offsets.AddOffset(s.topic, int32(partition), end, -1)
	}
	responses, err := admin.DeleteRecords(ctx, offsets)
	if err != nil {
		return err
	}
	return responses.Error()
}
