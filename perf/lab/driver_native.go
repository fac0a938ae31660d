package lab

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"ringlog/client"
	"ringlog/perf"
	"ringlog/perf/watchdog"
)

// nativeDriver uses Ringlog's own client. Topics are managed over the Kafka protocol.
type nativeDriver struct{ kafkaTopics }

func (j *Job) nativeClient(ctx context.Context) (c *client.Client, err error) {
	if len(j.NativeBrokers) == 0 {
		return nil, errors.New("protocol native needs the brokers' native addresses (--native-addr)")
	}
	err = watchdog.Within(ctx, j.stepTimeout(0), func(ctx context.Context) (err error) {
		config := client.Config{Brokers: j.NativeBrokers, DialContext: j.NativeDial.DialContext, RetryTimeout: j.stepTimeout(j.Partitions)}
		config.Logger = slog.New(slog.DiscardHandler) // the result lists the failures
		c, err = client.Dial(ctx, config)
		return err
	})
	return c, err
}

func (nativeDriver) Produce(ctx context.Context, job Job) error {
	c, err := job.nativeClient(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.Offsets(ctx, job.Topic, client.Latest()); err != nil { // waits for the leaders
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var senders []Sender
	for range job.Producers {
		producer, err := c.NewProducer(ctx, client.ProducerConfig{Acks: perf.NativeAcks(job.Acks.Code), Compression: job.Compression, BatchBytes: job.BatchBytes,
			Linger: job.Linger.Duration, DeliveryTimeout: timeout + job.Timeout, BufferBytes: 1 << 30}) // Generate bounds the window
		if err != nil {
			return err
		}
		defer watchdog.Within(ctx, job.Timeout, producer.Close)
		senders = append(senders, func(key, value []byte, done func(error)) {
			if err := producer.ProduceAsync(ctx, client.Record{Topic: job.Topic, Key: key, Value: value}, func(_ client.Result, err error) { done(err) }); err != nil {
				done(err)
			}
		})
	}
	if err = job.Generate(ctx, senders); err != nil && !errors.Is(err, errOverloaded) {
		cancel() // Close would wait for the outstanding records
	}
	return err
}

func (nativeDriver) Consume(ctx context.Context, job Job) error {
	ends, err := job.endOffsets(ctx)
	if err != nil {
		return err
	}
	c, err := job.nativeClient(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	group, ctx := errgroup.WithContext(ctx)
	members := min(job.Consumers, job.Partitions)
	var joined atomic.Int64
	for member := range members {
		group.Go(func() error {
			consumer, err := c.NewConsumer(ctx, nativeConsumerConfig(&job, ends, member, members))
			if err != nil {
				return err
			}
			defer consumer.Close(job.closingContext(ctx))
			if err := awaitAssignment(ctx, consumer); err != nil {
				return err
			}
			if joined.Add(1) == int64(members) {
				job.Started(0)
			}
			return pollNative(ctx, &job, ends, consumer)
		})
	}
	return group.Wait()
}

func nativeConsumerConfig(job *Job, ends kadm.ListedOffsets, member, members int) client.ConsumerConfig {
	config := client.ConsumerConfig{Partitions: map[client.TopicPartition]client.Position{}}
	if !job.Scan {
		config.Group, config.Topics = job.Group, []string{job.Topic}
	}
	for partition, end := range ends[job.Topic] {
		if at := (client.TopicPartition{Topic: job.Topic, Partition: partition}); !job.Scan {
			config.Partitions[at] = client.AtOffset(end.Offset)
		} else if int(partition)%members == member {
			config.Partitions[at] = client.Earliest()
		}
	}
	return config
}

// awaitAssignment polls until the consumer owns a partition. Producers have not started yet.
func awaitAssignment(ctx context.Context, consumer *client.Consumer) error {
	for len(consumer.Assignment()) == 0 && ctx.Err() == nil {
		polling, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		_, err := consumer.Poll(polling)
		if cancel(); !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
	return ctx.Err()
}

func pollNative(ctx context.Context, job *Job, ends kadm.ListedOffsets, consumer *client.Consumer) error {
	handler := newHandler(job)
	defer handler.close()
	for {
		records, err := consumer.Poll(ctx)
		now := time.Now()
		for i := 0; i < len(records) && err == nil; i++ {
			r := &records[i]
			err = handler.handle(ctx, r.Value, now)
			if err == nil && job.Scan && r.Offset+1 == ends[r.Topic][r.Partition].Offset {
				err = consumer.Seek(ctx, client.TopicPartition{Topic: r.Topic, Partition: r.Partition}, client.Earliest())
			}
		}
		if err != nil {
			return err
		}
	}
}
