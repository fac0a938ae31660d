package mirrortest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The workload's topics.
const plain, compacted, transactional = "plain", "compacted", "transactional"

const partitions, keys = 3, 12

// Workload writes plain, compacted and transactional topics with every codec.
type Workload struct {
	source                   *Site
	idempotent, transactions []*kgo.Client
	written                  int
}

// NewWorkload creates the topics, and writes until the source has compacted some records and deleted others.
func NewWorkload(source *Site) *Workload {
	w := &Workload{source: source}
	source.CreateTopic(plain, partitions)
	source.CreateTopic(transactional, partitions)
	source.CreateTopic(compacted, partitions, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0")
	for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		options := []kgo.Opt{kgo.ProducerBatchCompression(codec), kgo.ManualFlushing()}
		w.idempotent = append(w.idempotent, source.Client(options...))
		w.transactions = append(w.transactions, source.Client(append(options, kgo.TransactionalID(fmt.Sprint("writer-", i)), kgo.TransactionTimeout(5*time.Minute))...))
	}
	w.Write()
	source.Until("compaction", func() error {
		w.send(w.idempotent[0], compacted) // rolls a segment
		if first := source.Read(compacted)[0][0].Offset; first == 0 {
			return fmt.Errorf("offset %d is still there", first)
		}
		return nil
	})
	w.send(w.idempotent[0], plain)
	deleted, err := source.Admin.DeleteRecords(source.Ctx, offsetOf(plain, keys/partitions+1)) // within a batch
	source.Check(err)
	source.Check(deleted.Error())
	return w
}

// Write adds records in every codec to each topic, with a committed and an aborted transaction.
func (w *Workload) Write() {
	for i, client := range w.transactions {
		w.send(w.idempotent[i], plain, compacted)
		for _, outcome := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			w.source.Check(client.BeginTransaction())
			w.send(client, transactional, compacted)
			w.source.Check(client.EndTransaction(w.source.Ctx, outcome))
		}
	}
	w.send(w.idempotent[0], compacted) // Kafka may replace a marker at the end
}

func (w *Workload) send(client *kgo.Client, topics ...string) {
	results := kgo.AbortingFirstErrPromise(client)
	for _, topic := range topics {
		for key := range keys {
			w.written++
			r := &kgo.Record{
				Topic: topic, Partition: int32(key % partitions), Key: fmt.Append(nil, "key-", key), Value: fmt.Append(nil, w.written, strings.Repeat(" compressible", 20)),
				Headers: []kgo.RecordHeader{{Key: "n", Value: fmt.Append(nil, w.written)}},
			}
			if w.written%7 == 0 {
				r.Value = nil
			}
			if topic == compacted && w.written%5 == 0 { // survives compaction
				r.Key = fmt.Append(nil, "unique-", w.written)
			}
			client.Produce(w.source.Ctx, r, results.Promise())
		}
	}
	w.source.Check(client.Flush(w.source.Ctx))
	w.source.Check(results.Err())
}

// Compare fails unless a read-committed consumer sees the same in both clusters. Each side compacts on its own
// schedule, so of a compacted topic only the newest record of each key counts.
func (w *Workload) Compare(copied *Site) {
	copied.Helper()
	for _, topic := range []string{plain, transactional, compacted} {
		want, got, codecs := w.source.Read(topic), copied.Read(topic), map[uint8]bool{}
		for partition := range int32(partitions) {
			wanted, found := visible(topic, want[partition]), visible(topic, got[partition])
			if len(wanted) == 0 || !slices.Equal(wanted, found) {
				copied.Fatalf("%s-%d has\n%s\nand its source has\n%s", topic, partition, strings.Join(found, "\n"), strings.Join(wanted, "\n"))
			}
			for _, r := range got[partition] {
				codecs[r.Attrs.CompressionType()] = true
			}
		}
		if topic != compacted && len(codecs) != len(w.idempotent) {
			copied.Errorf("%s has only the codecs %v", topic, codecs)
		}
	}
}

func visible(topic string, records []*kgo.Record) []string {
	lines := map[string]string{}
	for _, r := range records {
		line := fmt.Sprintf("%08d %d %q=%.12q %v codec %d", r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers, r.Attrs.CompressionType())
		if topic != compacted {
			lines[line] = fmt.Sprintf("%s producer %d %v %q", line, r.ProducerID, r.Attrs.IsControl(), r.Value)
		} else if !r.Attrs.IsControl() {
			lines[string(r.Key)] = line
		}
	}
	return slices.Sorted(maps.Values(lines))
}

// AwaitStart waits until the copy has followed the deletion of records at the source.
func (w *Workload) AwaitStart(copied *Site) {
	copied.Until("the start offset", func() error {
		starts, err := copied.Admin.ListStartOffsets(copied.Ctx, plain)
		if start := starts[plain][0].Offset; err == nil && start != keys/partitions+1 {
			err = fmt.Errorf("it is %d", start)
		}
		return err
	})
}
