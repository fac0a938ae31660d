package agingtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/history"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/tracked"
)

// A workload repeats a round at a fixed rate, so that the number of live names depends little on the machine's load.
type workload struct {
	name     string
	interval time.Duration
	round    func(ctx context.Context, n int) error
	done     atomic.Int64
}

func (r *run) newWorkloads() []*workload {
	return []*workload{
		{name: "dense", interval: 100 * time.Millisecond, round: r.fill(r.dense, 0)},
		{name: "slow", interval: time.Second, round: r.fill(r.slow, 8<<10)},
		{name: "small", interval: 500 * time.Millisecond, round: r.fill(r.small, 16<<10)},
		{name: "table", interval: 500 * time.Millisecond, round: r.updateTable},
		{name: "producer", interval: time.Second, round: r.produceOnce},
		{name: "transaction", interval: time.Second, round: r.transact},
		{name: "group", interval: 2 * time.Second, round: r.abandonGroup},
		{name: "topic", interval: 3 * time.Second, round: r.replaceTopic},
		{name: "connection", interval: 500 * time.Millisecond, round: r.dropConnection},
	}
}

func (r *run) drive(ctx context.Context, w *workload) {
	ticks := time.Tick(w.interval)
	for n, failures := 0, 0; ctx.Err() == nil; n++ {
		round, cancel := context.WithTimeout(r.t.Context(), 30*time.Second)
		if err := w.round(round, n); err == nil {
			w.done.Add(1)
		} else if failures++; failures <= 10 || failures%100 == 0 {
			r.t.Logf("%s %s round failed (%d of %d so far): %v", r.age(), w.name, failures, n+1, err)
		}
		cancel()
		<-ticks
	}
}

func (r *run) newClient(id string, options ...kgo.Opt) *kgo.Client {
	const retry = 250 * time.Millisecond
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.WithContext(r.t.Context()), kgo.SeedBrokers(r.Brokers()...), kgo.ClientID(id),
		kgo.MetadataMinAge(retry), kgo.RetryBackoffFn(func(int) time.Duration { return retry }), kgo.UnknownTopicRetries(-1),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(time.Second),
	}, options...)...)
	if err != nil {
		panic(err) // invalid options
	}
	return client
}

func (t *topic) newRecord(producer string, n, valueBytes int) *kgo.Record {
	return t.NewRecord(producer, n%t.partitions, make([]byte, valueBytes))
}

// fill returns a round that appends one batch to each partition.
func (r *run) fill(t *topic, valueBytes int) func(context.Context, int) error {
	return func(ctx context.Context, _ int) error {
		records := make([]*kgo.Record, t.partitions)
		for i := range records {
			records[i] = t.newRecord("fill", i, valueBytes)
		}
		return t.Produce(ctx, r.client, records...)
	}
}

// updateTable adds a key and deletes an older one. A few small records in between must survive every compaction.
func (r *run) updateTable(ctx context.Context, n int) error {
	row := func(n int, value []byte) *kgo.Record {
		return &kgo.Record{Topic: r.table.Name, Partition: int32(n % r.table.partitions), Key: fmt.Append(nil, "row-", n), Value: value}
	}
	records := []*kgo.Record{row(n+50, make([]byte, 8<<10)), row(n, nil)}
	if n%10 == 0 {
		records = append(records, r.table.newRecord("table", n, 1))
	}
	return r.table.Produce(ctx, r.client, records...)
}

func (r *run) produceOnce(ctx context.Context, n int) error {
	id := fmt.Sprint("producer-", n)
	client := r.newClient(id)
	defer client.Close()
	return errors.Join(r.events.Produce(ctx, client, r.events.newRecord(id, n, 100)), r.dense.Produce(ctx, client, r.dense.newRecord(id, n, 0)))
}

// transact uses a new transactional id. Most transactions commit, some abort, and a few are left to time out.
func (r *run) transact(ctx context.Context, n int) error {
	id := fmt.Sprint("transaction-", n)
	client := r.newClient(id, kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Second))
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	record := r.events.newRecord(id, n, 100)
	outcome := history.Aborted // unless a commit is requested
	defer func() { r.events.EndTransaction([]history.ID{tracked.Identify(record).ID}, outcome) }()
	err := client.ProduceSync(ctx, record, &kgo.Record{Topic: r.table.Name, Key: []byte("checkpoint"), Value: []byte(id)}).FirstErr()
	if err != nil || n%100 == 50 {
		return err
	}
	if n%5 == 0 {
		return client.EndTransaction(ctx, kgo.TryAbort)
	}
	outcome = history.Unknown
	if err = client.EndTransaction(ctx, kgo.TryCommit); err == nil {
		outcome = history.Committed
	}
	return err
}

// abandonGroup leaves an offset that retention soon passes. It alternates between the two group protocols.
func (r *run) abandonGroup(ctx context.Context, n int) error {
	options := []kgo.Opt{kgo.ConsumeTopics(r.events.Name)}
	if n%2 == 0 {
		options = append(options, kgo.ServerSideBalancer())
	}
	return r.commitOnce(ctx, fmt.Sprint("group-", n), options...)
}

func (r *run) commitOnce(ctx context.Context, group string, options ...kgo.Opt) error {
	client := r.newClient(group, append(options, kgo.ConsumerGroup(group), kgo.DisableAutoCommit())...)
	defer client.Close()
	for ctx.Err() == nil {
		if records := client.PollRecords(ctx, 1).Records(); len(records) > 0 {
			return client.CommitRecords(ctx, records...)
		}
	}
	return ctx.Err()
}

// replaceTopic deletes the topics of all earlier rounds, including failed ones, and uses a new one.
func (r *run) replaceTopic(ctx context.Context, n int) error {
	const prefix = "temporary-"
	existing, err := r.admin.ListTopics(ctx)
	for name := range existing {
		if strings.HasPrefix(name, prefix) {
			_, failure := r.admin.DeleteTopic(ctx, name)
			err = errors.Join(err, failure)
		}
	}
	if err != nil {
		return err
	}
	name := fmt.Sprint(prefix, n)
	if _, err := r.admin.CreateTopic(ctx, 2, 2, nil, name); err != nil { // two replicas fit while a node is down
		return err
	}
	client := r.newClient(name)
	defer client.Close()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte(name)}).FirstErr(); err != nil {
		return err
	}
	return r.commitOnce(ctx, name, kgo.ConsumeTopics(name))
}

// dropConnection disconnects before or in the middle of a request.
func (r *run) dropConnection(ctx context.Context, n int) error {
	connection, err := new(net.Dialer).DialContext(ctx, "tcp", r.Nodes[0].Kafka)
	if err != nil {
		return err
	}
	_, err = connection.Write([]byte{0, 0, 1, 0, 0, 3}[:n%2*6])
	return errors.Join(err, connection.Close())
}

// follow reads a topic until the test ends. Reading an offset again is not a duplicate.
func (r *run) follow(t *topic, pause time.Duration) {
	client := r.newClient("reader-"+t.Name, kgo.ConsumeTopics(t.Name))
	next := make([]int64, t.partitions)
	r.readers.Go(func() {
		defer client.Close()
		for pacing.Sleep(r.t.Context(), pause) == nil {
			client.PollFetches(r.t.Context()).EachRecord(func(record *kgo.Record) {
				if record.Offset >= next[record.Partition] {
					next[record.Partition] = record.Offset + 1
					t.note(record)
				}
			})
		}
	})
}

// note skips the table's rows and checkpoints, which are not tracked.
func (t *topic) note(record *kgo.Record) {
	if bytes.HasPrefix(record.Key, []byte("row-")) || string(record.Key) == "checkpoint" {
		return
	}
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.read = append(t.read, tracked.Identify(record))
}
