package main

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/perf"
)

func (app *application) produceNative(ctx context.Context, records *recordReader) error {
	acks, err := acksNamed(records.acks)
	if err != nil {
		return err
	}
	c, err := app.dialNative(ctx, records.protocolFlags)
	if err != nil {
		return err
	}
	defer c.Close()
	topic, err := c.DescribeTopic(ctx, records.topic)
	if err != nil {
		return err
	}
	if records.compacted = topic.Compacted; records.codec == "none" {
		records.batchBytes = int32(min(int(records.batchBytes), topic.MaxBatchBytes+batchPrefixBytes))
	}
	records.placement.partitions = topic.Partitions
	var linger time.Duration
	if records.lingerGiven {
		linger = records.linger
	}
	producer, err := c.NewProducer(ctx, client.ProducerConfig{
		Acks: perf.NativeAcks(acks), Compression: records.codec, BatchBytes: int(records.batchBytes), BufferBytes: max(produceBufferBytes, 2*int(records.batchBytes)),
		ManualPartition: records.choosesPartitions(), Linger: linger, DeliveryTimeout: app.timeout + linger, MaxBlock: math.MaxInt64,
	})
	if err != nil {
		return err
	}
	receipt := receipt{topic: records.topic, unknownOffsets: acks == 0}
	err = app.sendNative(ctx, producer, records, &receipt)
	return cmp.Or(err, app.print(receipt.report(), func() { receipt.print(app) }))
}

// sendNative sends until the input ends or a record fails, and then waits for what was already sent.
func (app *application) sendNative(ctx context.Context, producer *client.Producer, records *recordReader, receipt *receipt) error {
	reading, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	done := func(result client.Result, err error) {
		if err != nil {
			stop(err)
			return
		}
		receipt.add(&kgo.Record{Partition: result.Partition, Offset: result.Offset})
	}
	send := func(record *kgo.Record) error {
		return producer.ProduceAsync(reading, toNative(records.topic, record), done)
	}
	if err := records.pump(reading, app.input, send); err != nil {
		stop(err)
	}
	err := producer.Close(context.WithoutCancel(ctx))
	return cmp.Or(context.Cause(reading), err)
}

func toNative(topic string, r *kgo.Record) client.Record {
	out := client.Record{Topic: topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Timestamp: r.Timestamp}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, client.Header{Key: []byte(h.Key), Value: h.Value})
	}
	return out
}
