package extensiontest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/extension"
)

func TestAppendPartitionsAsKafkaAndKeepsOrder(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	const partitions, limit = 5, 2000
	check(f.log.CreateTopic(f.ctx, "t", extension.TopicConfig{Partitions: partitions, Configs: map[string]string{"max.message.bytes": fmt.Sprint(limit)}}))
	records := []extension.Record{{Key: []byte{}}}
	for i := range 500 { // several batches for each partition
		records = append(records, extension.Record{Key: fmt.Append(nil, "key", i), Value: bytes.Repeat([]byte{byte(i)}, i), Timestamp: time.UnixMilli(int64(i) << 30)})
	}
	positions := must(f.log.Append(f.ctx, "t", extension.AnyPartition, records...))
	var stored [partitions][]extension.Record
	for p := range stored {
		stored[p] = readAll(f.ctx, f.log, extension.ReadRequest{Topic: "t", Partition: int32(p), BytesMax: 700})
	}
	kafka := kgo.StickyKeyPartitioner(nil).ForTopic("t")
	var next [partitions]int64
	for i, r := range records {
		p := kafka.Partition(&kgo.Record{Key: r.Key}, partitions)
		if want := (extension.Position{Partition: int32(p), Offset: next[p]}); positions[i] != want {
			t.Fatalf("record %d is at %v, want %v", i, positions[i], want)
		}
		if got := stored[p][next[p]]; !bytes.Equal(got.Key, r.Key) || !bytes.Equal(got.Value, r.Value) || i > 0 && !got.Timestamp.Equal(r.Timestamp) {
			t.Fatalf("record %d was read as %+v", i, got)
		}
		next[p]++
	}

	const overhead = 70 // of a batch with one such record
	must(f.log.Append(f.ctx, "t", 0, extension.Record{Value: make([]byte, limit-overhead)}))
	_, err := f.log.Append(f.ctx, "t", 0, extension.Record{Value: make([]byte, limit-overhead+1)})
	if failure, ok := errors.AsType[*extension.Error](err); !ok || failure.Code != extension.ErrTooLarge || failure.Record != 0 {
		t.Errorf("one byte above the limit: %v", err)
	}
	used := map[int32]bool{}
	for range partitions {
		used[must(f.log.Append(f.ctx, "t", extension.AnyPartition, extension.Record{}))[0].Partition] = true
	}
	if len(used) != partitions {
		t.Errorf("records without a key went to %v", used)
	}
}

func TestReadHidesTransactionsAndDecompresses(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	check(f.log.CreateTopic(f.ctx, "t", extension.TopicConfig{}))
	producer := f.kafka(kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"), kgo.TransactionTimeout(patience), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	for _, letter := range "abcd" { // a and c are aborted, and d stays open
		check(producer.BeginTransaction())
		value := strings.Repeat(string(letter), 100_000)
		check(producer.ProduceSync(f.ctx, kgo.StringRecord(value), kgo.StringRecord(strings.ToUpper(value))).FirstErr())
		if letter != 'd' {
			check(producer.EndTransaction(f.ctx, letter == 'b'))
		}
	}
	for _, bytesMax := range []int{0, 1} {
		for uncommitted, want := range map[bool]string{false: "bB", true: "aAbBcCdD"} {
			var got []byte
			for _, r := range readAll(f.ctx, f.log, extension.ReadRequest{Topic: "t", Uncommitted: uncommitted, BytesMax: bytesMax, Wait: time.Millisecond}) {
				got = append(got, r.Value[0])
			}
			if string(got) != want {
				t.Errorf("uncommitted %v, %d bytes: got %s, want %s", uncommitted, bytesMax, got, want)
			}
		}
	}
	f.expect(`200 {"records":[],"next_offset":9,`, consume+"?offset=latest", "")
}

func TestSubscriptionEndsWithItsContextAndLogWithItsServer(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	must(f.log.Append(f.ctx, "t", 0, extension.Record{}))
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	var seen []string
	for r, err := range f.log.Subscribe(ctx, "t", 0, extension.Earliest) {
		if seen = append(seen, fmt.Sprint(r.Offset, err)); err == nil && r.Offset == 0 {
			go f.log.Append(f.ctx, "t", 0, extension.Record{})
		} else {
			go cancel()
		}
	}
	if got := strings.Join(seen, ", "); got != "0 <nil>, 1 <nil>, 0 context canceled" {
		t.Errorf("got %s", got)
	}
	check(f.server.Shutdown(f.ctx))
	if _, err := f.log.Append(f.ctx, "t", 0, extension.Record{}); !errors.Is(err, extension.ErrUnavailable) {
		t.Errorf("after the shutdown: %v", err)
	}
}

func TestAllFrontendsReportTheSameMetrics(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	check(f.log.CreateTopic(f.ctx, "t", extension.TopicConfig{}))
	old := time.Now().AddDate(-1, 0, 0) // beyond retention.ms
	native := must(client.Dial(f.ctx, client.Config{Brokers: []string{f.server.NativeAddr()}}))
	defer native.Close()
	for _, row := range []struct {
		name        string
		write, read func()
	}{
		{"native", func() {
			must(must(native.NewProducer(f.ctx, client.ProducerConfig{})).Produce(f.ctx, client.Record{Topic: "t", Timestamp: old}))
		}, func() {
			consumer := must(native.NewConsumer(f.ctx, client.ConsumerConfig{Topics: []string{"t"}}))
			must(consumer.Poll(f.ctx))
			check(consumer.Close(f.ctx))
		}},
		{"HTTP", func() { f.expect("200", produce, fmt.Sprintf(`[{"value":1,"timestamp":%d}]`, old.UnixMilli())) }, func() { f.expect("200", consume, "") }},
		{"in process", func() { must(f.log.Append(f.ctx, "t", 0, extension.Record{Timestamp: old})) }, func() { readAll(f.ctx, f.log, extension.ReadRequest{Topic: "t"}) }},
	} {
		series := []string{`kafka_requests_total{api="Produce"}`, `kafka_request_seconds_count{api="Produce"}`, "kafka_skewed_batches_total", `kafka_requests_total{api="Fetch"}`}
		var before []float64
		for _, name := range series {
			before = append(before, f.metric(name))
		}
		row.write()
		row.read()
		for i, name := range series {
			if grown := f.metric(name) - before[i]; grown < 1 || grown > 1 && i < 3 {
				t.Errorf("%s: %s grew by %v", row.name, name, grown)
			}
		}
	}
	f.expect("404", "POST /v1/topics/t/partitions/9/records", `[{"value":1}]`)
	if errors := f.metric(`kafka_errors_total{api="Produce"}`); errors != 1 {
		t.Errorf("%v produce errors, want 1", errors)
	}
}
