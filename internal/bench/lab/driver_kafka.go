package lab

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"ringlog/record"
)

// kafkaDriver uses the franz-go client, with idempotent producers and consumer groups.
type kafkaDriver struct{ kafkaTopics }

// batchHook counts the encoded bytes that a client moves.
type batchHook struct{ flow *meter }

func (h batchHook) count(bytes int) {
	h.flow.add(time.Time{}, time.Time{}, Totals{BatchBytes: int64(bytes + record.HeaderBytes)})
}

func (h batchHook) OnProduceBatchWritten(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.ProduceBatchMetrics) {
	h.count(m.CompressedBytes)
}

func (h batchHook) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	h.count(m.CompressedBytes)
}

func producerOptions(job *Job) []kgo.Opt {
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	options := []kgo.Opt{kgo.DefaultProduceTopic(job.Topic), kgo.WithHooks(batchHook{job.flow}),
		kgo.ProducerBatchCompression(codecs[job.Compression]), kgo.ProducerLinger(job.Linger.Duration),
		kgo.ProducerBatchMaxBytes(int32(job.largestBatch())), kgo.MaxBufferedRecords(2 * job.Window())}
	if job.Acks.Code >= 0 {
		acks := []kgo.Acks{kgo.NoAck(), kgo.LeaderAck()}[job.Acks.Code]
		options = append(options, kgo.RequiredAcks(acks), kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(job.Depth))
	}
	return options
}

func (kafkaDriver) Produce(ctx context.Context, job Job) error {
	if _, err := job.endOffsets(ctx); err != nil {
		return err
	}
	var senders []Sender
	for range job.Producers {
		client, err := job.kafkaClient(producerOptions(&job)...)
		if err != nil {
			return err
		}
		defer client.Close()
		senders = append(senders, func(key, value []byte, done func(error)) {
			client.Produce(ctx, &kgo.Record{Key: key, Value: value}, func(_ *kgo.Record, err error) { done(err) })
		})
	}
	return job.Generate(ctx, senders)
}

func (kafkaDriver) Consume(ctx context.Context, job Job) error {
	ends, err := job.endOffsets(ctx)
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	members := min(job.Consumers, job.Partitions)
	var joined atomic.Int64
	for member := range members {
		var ready atomic.Bool
		onReady := func() {
			if !ready.Swap(true) && joined.Add(1) == int64(members) {
				job.Started(0)
			}
		}
		options := memberOptions(&job, ends, onReady)
		if job.Scan {
			options = scannerOptions(&job, member, members)
			onReady()
		}
		group.Go(func() error { return poll(ctx, &job, ends, options) })
	}
	return group.Wait()
}

// memberOptions configures a group member that starts at ends, and calls ready when it owns partitions.
func memberOptions(job *Job, ends map[int32]int64, ready func()) []kgo.Opt {
	return []kgo.Opt{kgo.ConsumerGroup(job.Group), kgo.ConsumeTopics(job.Topic), kgo.HeartbeatInterval(500 * time.Millisecond),
		kgo.AdjustFetchOffsetsFn(func(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			for partition, offset := range offsets[job.Topic] {
				offsets[job.Topic][partition] = kgo.NewOffset().At(max(offset.EpochOffset().Offset, ends[partition]))
				ready()
			}
			return offsets, nil
		})}
}

func scannerOptions(job *Job, member, members int) []kgo.Opt {
	offsets := map[int32]kgo.Offset{}
	for partition := member; partition < job.Partitions; partition += members {
		offsets[int32(partition)] = kgo.NewOffset().AtStart()
	}
	return []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{job.Topic: offsets})}
}

// poll runs one consumer. A scanner rewinds each partition when it reaches ends.
func poll(ctx context.Context, job *Job, ends map[int32]int64, options []kgo.Opt) error {
	client, err := job.kafkaClient(append(options, kgo.WithHooks(batchHook{job.flow}), kgo.FetchMaxWait(fetchWait), kgo.WithContext(job.closingContext(ctx)))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("fetch: %w", err)
		}
		now, rewind := time.Now(), map[int32]kgo.EpochOffset{}
		for r := range fetches.RecordsAll() {
			job.Received(r.Value, now)
			if job.Scan && r.Offset+1 == ends[r.Partition] {
				rewind[r.Partition] = kgo.EpochOffset{Epoch: -1}
			}
		}
		if len(rewind) > 0 {
			client.SetOffsets(map[string]map[int32]kgo.EpochOffset{job.Topic: rewind})
		}
	}
}
