package lab

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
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
	options := []kgo.Opt{kgo.WithHooks(batchHook{job.flow}),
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
	for index := range job.Producers {
		client, err := job.kafkaClient(producerOptions(&job)...)
		if err != nil {
			return err
		}
		defer client.Close()
		topics, turn := job.topicsOf(index, job.Producers), 0
		senders = append(senders, func(key, value []byte, done func(error)) {
			turn = (turn + 1) % len(topics)
			client.Produce(ctx, &kgo.Record{Topic: topics[turn], Key: key, Value: value}, func(_ *kgo.Record, err error) { done(err) })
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
	members := min(job.Consumers, job.TotalPartitions())
	var joined atomic.Int64
	for member := range members {
		var ready atomic.Bool
		onReady := func() {
			if !ready.Swap(true) && joined.Add(1) == int64(members) {
				job.Started(0)
			}
		}
		options := memberOptions(&job, job.topicsOf(member, members), ends, onReady)
		if job.Scan {
			options = scannerOptions(&job, member, members)
			onReady()
		}
		group.Go(func() error { return poll(ctx, &job, ends, options) })
	}
	return group.Wait()
}

// memberOptions configures a group member that starts at ends or with the backlog, and calls ready when it
// owns partitions. Members with different topics join different Kafka groups, as separate applications would.
func memberOptions(job *Job, topics []string, ends kadm.ListedOffsets, ready func()) []kgo.Opt {
	group := job.groupFor(job.Group, topics[0])
	return []kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics(topics...), kgo.HeartbeatInterval(500 * time.Millisecond),
		kgo.AdjustFetchOffsetsFn(func(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			for topic, partitions := range offsets {
				for partition, offset := range partitions {
					if job.backlog == nil {
						partitions[partition] = kgo.NewOffset().At(max(offset.EpochOffset().Offset, ends[topic][partition].Offset))
					}
					ready()
				}
			}
			return offsets, nil
		})}
}

func scannerOptions(job *Job, member, members int) []kgo.Opt {
	topics, offsets := job.topics(), map[string]map[int32]kgo.Offset{}
	for i := member; i < job.TotalPartitions(); i += members {
		setPartition(offsets, topics[i/job.Partitions], int32(i%job.Partitions), kgo.NewOffset().AtStart())
	}
	return []kgo.Opt{kgo.ConsumePartitions(offsets)}
}

func setPartition[T kgo.Offset | kgo.EpochOffset](offsets map[string]map[int32]T, topic string, partition int32, offset T) {
	if offsets[topic] == nil {
		offsets[topic] = map[int32]T{}
	}
	offsets[topic][partition] = offset
}

// poll runs one consumer. A scanner rewinds each partition when it reaches ends.
func poll(ctx context.Context, job *Job, ends kadm.ListedOffsets, options []kgo.Opt) error {
	client, err := job.kafkaClient(append(options, kgo.WithHooks(batchHook{job.flow}), kgo.FetchMaxWait(fetchWait), kgo.WithContext(job.closingContext(ctx)))...)
	if err != nil {
		return err
	}
	defer client.Close()
	handler := newHandler(job)
	defer handler.close()
	job.backlog.awaitRelease(ctx)
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("fetch: %w", err)
		}
		now, rewind := time.Now(), map[string]map[int32]kgo.EpochOffset{}
		for r := range fetches.RecordsAll() {
			if err := handler.handle(ctx, r.Value, now); err != nil {
				return err
			}
			if job.Scan && r.Offset+1 == ends[r.Topic][r.Partition].Offset {
				setPartition(rewind, r.Topic, r.Partition, kgo.EpochOffset{Epoch: -1})
			}
		}
		if len(rewind) > 0 {
			client.SetOffsets(rewind)
		}
	}
}
