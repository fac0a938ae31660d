package clienttest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/record"
	"ringlog/test/kit/ringlogtest"
)

// idleLog is a compacted topic whose only surviving record is at offset 0.
type idleLog struct {
	topic  string
	end    int64
	marker bool // it ends in a transaction marker
}

// fetchBatches returns the batches of one fetch from partition 0.
func fetchBatches(t *testing.T, address, topic string, version int16, offset int64) (batches []record.Batch) {
	socket, err := net.Dial("tcp", address)
	check(t, err)
	defer socket.Close()
	response, err := ringlogtest.Exchange[*kmsg.FetchResponse](socket, &kmsg.FetchRequest{Version: version, ReplicaID: -1, MaxBytes: 1 << 20, SessionEpoch: -1,
		Topics: []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1, FetchOffset: offset, PartitionMaxBytes: 1 << 20}}}}})
	check(t, err)
	for rest := response.Topics[0].Partitions[0].RecordBatches; len(rest) > 0; {
		var batch record.Batch
		batch, rest, err = record.Next(rest)
		check(t, err)
		batches = append(batches, batch)
	}
	return batches
}

// startIdleLogs returns a broker with compacted logs that end in every way, after their last tombstones have expired.
func startIdleLogs(t *testing.T) (*ringlogtest.Broker, []idleLog) {
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: strings.Fields("--set log.cleaner.backoff.ms=20 --set log.retention.check.interval.ms=50 " +
		"--set log.roll.ms=100 --set log.cleanup.policy=compact --set log.cleaner.min.cleanable.ratio=0 --set log.cleaner.delete.retention.ms=0 " +
		"--set " + strings.Join(oneCoordinator, " --set "))})
	logs := []idleLog{{"commit", 2, true}, {"abort", 4, true}, {"tombstone", 2, false}, {"same-batch", 3, false}}
	ctx := t.Context()
	connect := func(options ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker.Address), kgo.ManualFlushing())...)
		check(t, err)
		t.Cleanup(client.Close)
		return client
	}
	write := func(producer *kgo.Client, topic string, keys ...string) { // only "kept" has a value
		var first kgo.FirstErrPromise
		for _, key := range keys {
			r := &kgo.Record{Topic: topic, Key: []byte(key)}
			if key == "kept" {
				r.Value = r.Key
			}
			producer.Produce(ctx, r, first.Promise())
		}
		check(t, errors.Join(producer.Flush(ctx), first.Err()))
	}
	plain, idempotent, transactional := connect(kgo.DisableIdempotentWrite()), connect(), connect(kgo.TransactionalID("t"))
	transact := func(topic string, outcome kgo.TransactionEndTry) {
		check(t, transactional.BeginTransaction())
		write(transactional, topic, "kept")
		check(t, transactional.EndTransaction(ctx, outcome))
	}
	for _, log := range logs {
		_, err := kadm.NewClient(plain).CreateTopic(ctx, 1, 1, nil, log.topic)
		check(t, err)
	}
	transact("commit", kgo.TryCommit)
	transact("abort", kgo.TryCommit)
	transact("abort", kgo.TryAbort)
	write(plain, "tombstone", "kept")
	write(plain, "tombstone", "deleted")
	write(idempotent, "same-batch", "kept", "deleted", "deleted too")
	for _, log := range logs {
		check(t, devcluster.Await(ctx, "compaction of "+log.topic, func(context.Context) error {
			for offset := range log.end {
				batches := fetchBatches(t, broker.Address, log.topic, 10, offset)
				if slices.ContainsFunc(batches, func(b record.Batch) bool {
					return b.Control() && b.LastOffset() < log.end-1 || !b.Control() && (b.BaseOffset() > 0 || b.RecordCount() > 1 || b.Transactional())
				}) {
					return fmt.Errorf("offset %d has removable records", offset)
				}
			}
			return nil
		}))
	}
	return broker, logs
}

// Clients commit the offset after the last record that they decode, so a record must stand at the last offset.
func TestIdleCompactedLogEndsInAControlRecord(t *testing.T) {
	t.Parallel()
	broker, logs := startIdleLogs(t)
	for _, log := range logs {
		for _, version := range []int16{10, 11, 12} {
			var last record.Batch
			for offset := int64(0); offset < log.end; offset = last.LastOffset() + 1 {
				batches := fetchBatches(t, broker.Address, log.topic, version, offset)
				if len(batches) == 0 {
					break
				}
				if last = batches[len(batches)-1]; last.CRC() != last.ComputeCRC() {
					t.Errorf("%s, v%d: wrong CRC at offset %d", log.topic, version, offset)
				}
			}
			_, _, marker := last.Marker()
			if reached := marker && last.BaseOffset() == log.end-1; reached != (log.marker || version >= 11) {
				t.Errorf("%s, v%d: the last batch covers %d to %d and has %d records", log.topic, version, last.BaseOffset(), last.LastOffset(), last.RecordCount())
			}
		}
	}
}

func TestEveryClientReachesTheEndOfIdleCompactedLogs(t *testing.T) {
	if *installed == "" {
		t.Skip(noClients)
	}
	broker, logs := startIdleLogs(t)
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			requireClient(t, c.run)
			for _, log := range logs {
				launch(t, slices.Concat(c.run, []string{"follow", broker.Address, log.topic, c.name + log.topic}))
			}
			for _, log := range logs {
				want := log.end
				if c.name == "sarama" || c.name == "kafka-go" && !log.marker {
					want = 1 // they commit only what they deliver, which for kafka-go includes markers
				}
				awaitOffset(t, broker.Address, c.name+log.topic, log.topic, want)
			}
		})
	}
}
