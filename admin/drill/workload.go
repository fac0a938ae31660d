package drill

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/history"
	"ringlog/internal/base/pacing"
)

const (
	sendInterval  = 20 * time.Millisecond
	retryInterval = 100 * time.Millisecond
	// sendsPerTick bounds a producer's rate on topics with many partitions.
	sendsPerTick = 64
	// fillerKey marks untracked records that give compaction something to remove.
	fillerKey = "filler"

	classicGroup  = "drill-classic"
	consumerGroup = "drill-consumer"
)

// encode gives each send a unique key, which survives compaction, and a value that follows from it.
func encode(id history.ID) (key, value []byte) {
	key = strconv.AppendInt(nil, int64(id), 10)
	if id%2999 == 0 { // large batches bypass the commit journal
		return key, bytes.Repeat(key, 520<<10/len(key))
	}
	return key, bytes.Repeat(key, 1+int(id)%61)
}

func decode(key, value []byte) history.ID {
	id, err := strconv.ParseUint(string(key), 10, 31)
	if _, want := encode(history.ID(id)); err != nil || !bytes.Equal(value, want) {
		return -1
	}
	return history.ID(id)
}

func tracked(r *kgo.Record) (history.Record, bool) {
	return history.Record{Partition: r.Partition, Offset: r.Offset, ID: decode(r.Key, r.Value)}, !r.Attrs.IsControl() && string(r.Key) != fillerKey
}

// newClient returns a client that retries quickly, so that outages measure the cluster.
func (r *Run) newClient(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{
		kgo.WithContext(ctx), kgo.SeedBrokers(r.Brokers()...), kgo.ClientID("ringlog-drill"),
		kgo.MetadataMinAge(retryInterval), kgo.RetryBackoffFn(func(int) time.Duration { return retryInterval }),
		kgo.DialTimeout(time.Second), kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(2 * time.Second),
		kgo.DefaultProduceTopic(Topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1),
		kgo.FetchMaxWait(500 * time.Millisecond), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	}, options...)...)
}

// SendFunc sends one record and calls done with the outcome.
type SendFunc func(partition int32, key, value []byte, done func(offset int64, err error))

// StartProducer sends to all partitions in turn until the load stops.
func (r *Run) StartProducer(name string, send SendFunc) {
	r.producers = append(r.producers, name)
	r.writers.Go(func() {
		var partition int32
		for pacing.Sleep(r.load, r.options.Interval) == nil {
			for range min(r.options.Partitions, sendsPerTick) {
				partition = (partition + 1) % r.options.Partitions
				id := r.history.Send(history.Stream{Producer: name, Partition: partition})
				if r.options.Compact && id%5 == 0 {
					send(partition, []byte(fillerKey), []byte(name), func(int64, error) {})
				}
				key, value := encode(id)
				r.writers.Add(1)
				send(partition, key, value, func(offset int64, err error) { r.sent(name, id, offset, err) })
			}
		}
	})
}

func (r *Run) sent(producer string, id history.ID, offset int64, err error) {
	defer r.writers.Done()
	if r.options.Acks == AcksNone {
		offset = -1
	}
	if err == nil {
		r.history.Acknowledge(id, offset, time.Since(r.began))
	} else if r.ctx.Err() == nil && r.failed.Add(1) <= 3 {
		r.Log(fmt.Sprintf("produce by %s failed: %v", producer, err))
	}
}

func (r *Run) startKafkaProducer(name string, codec kgo.CompressionCodec) error {
	options := []kgo.Opt{kgo.Dialer(newDialer().dial), kgo.ProducerBatchCompression(codec)}
	switch r.options.Acks {
	case AcksLeader:
		options = append(options, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case AcksNone:
		options = append(options, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	default: // otherwise the client hides a sequence error behind a new epoch
		options = append(options, kgo.ProducerOnDataLossDetected(func(_ string, partition int32) {
			r.abort(fmt.Errorf("partition %d lost the sequence numbers of producer %s", partition, name))
		}))
	}
	client, err := r.newClient(r.ctx, options...)
	if err != nil {
		return err
	}
	r.onClose(client.Close)
	r.StartProducer(name, func(partition int32, key, value []byte, done func(int64, error)) {
		client.Produce(r.ctx, &kgo.Record{Partition: partition, Key: key, Value: value}, func(record *kgo.Record, err error) { done(record.Offset, err) })
	})
	return nil
}

func (r *Run) startMember(group string, options ...kgo.Opt) error {
	client, err := r.newClient(r.ctx, append(options, kgo.ConsumerGroup(group), kgo.ConsumeTopics(Topic), kgo.AutoCommitInterval(500*time.Millisecond),
		kgo.HeartbeatInterval(500*time.Millisecond), kgo.SessionTimeout(10*time.Second), kgo.RebalanceTimeout(10*time.Second))...)
	if err != nil {
		return err
	}
	r.background.Go(func() {
		defer client.Close()
		for pacing.Sleep(r.ctx, 2*r.options.Interval) == nil {
			// The client recovers from fetch errors; the history shows what they cost.
			client.PollFetches(r.ctx).EachRecord(func(fetched *kgo.Record) {
				if record, ok := tracked(fetched); ok {
					r.history.Read(group, record)
				}
			})
		}
	})
	return nil
}
