package drill

import (
	"context"
	"log/slog"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/history"
	"ringlog/client"
	"ringlog/internal/base/pacing"
)

const nativeGroup = "drill-native"

// startNative adds a consumer of the native protocol and, with acks=all, a producer.
func (r *Run) startNative() error {
	config := client.Config{ClientID: "ringlog-drill", BrokerTimeout: 3 * time.Second, RetryTimeout: devcluster.Timeout}
	config.Logger = slog.New(slog.DiscardHandler) // a drill causes the outages
	for _, node := range r.Nodes {
		config.Brokers = append(config.Brokers, node.Native)
	}
	var native *client.Client
	err := devcluster.Await(r.ctx, "the native port", func(ctx context.Context) (err error) {
		native, err = client.Dial(ctx, config)
		return err
	})
	if err != nil {
		return err
	}
	r.onClose(native.Close)
	consumer, err := native.NewConsumer(r.ctx, client.ConsumerConfig{Topics: []string{Topic}, Group: nativeGroup, MaxPollRecords: 10_000})
	if err != nil {
		return err
	}
	r.background.Go(func() { r.consumeNative(consumer) })
	if r.options.Acks != AcksAll {
		return nil
	}
	producer, err := native.NewProducer(r.ctx, client.ProducerConfig{ManualPartition: true})
	if err != nil {
		return err
	}
	r.StartProducer("native", func(partition int32, key, value []byte, done func(int64, error)) {
		record := client.Record{Topic: Topic, Partition: partition, Key: key, Value: value}
		if err := producer.ProduceAsync(r.ctx, record, func(result client.Result, err error) { done(result.Offset, err) }); err != nil {
			done(-1, err)
		}
	})
	return nil
}

func (r *Run) consumeNative(consumer *client.Consumer) {
	defer consumer.Close(r.ctx)
	for r.ctx.Err() == nil {
		records, err := consumer.Poll(r.ctx)
		if err != nil && pacing.Sleep(r.ctx, retryInterval) == nil {
			r.Log("native consumer: " + err.Error())
		}
		for _, record := range records {
			if string(record.Key) != fillerKey {
				r.history.Read(nativeGroup, history.Record{Partition: record.Partition, Offset: record.Offset, ID: decode(record.Key, record.Value)})
			}
		}
	}
}
