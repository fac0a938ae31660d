package lab

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ClockOffset is how far a worker's clock is ahead of a broker's.
type ClockOffset struct {
	Seconds            float64 `json:"seconds"`
	UncertaintySeconds float64 `json:"uncertainty_seconds"`
}

func (k *Worker) inspectCluster(ctx context.Context, job Job) error {
	return job.withAdmin(ctx, 0, func(ctx context.Context, admin *kadm.Client) error {
		metadata, err := admin.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		k.Cluster = metadata.Cluster
		k.Clock, err = measureClock(ctx, job.Replicas, job.Target)
		return err
	})
}

// measureClock has a broker timestamp a few records of a temporary topic, and takes the fastest exchange.
func measureClock(ctx context.Context, replicas int, target Target) (best *ClockOffset, _ error) {
	const probes = 3
	w := defaultWorkload("clock")
	w.Protocol, w.Partitions, w.Replicas, w.TopicConfig = "kafka", 1, replicas, []string{"message.timestamp.type=LogAppendTime"}
	target.KeepTopic = false
	err := WithTopic(ctx, w, target, func(job Job) error {
		if _, err := job.endOffsets(ctx); err != nil {
			return err
		}
		client, err := job.kafkaClient(kgo.DefaultProduceTopic(job.Topic), kgo.ConsumeTopics(job.Topic), kgo.ProducerLinger(0),
			kgo.DisableIdempotentWrite(), kgo.FetchMaxWait(pollInterval), kgo.WithContext(ctx))
		if err != nil {
			return err
		}
		defer client.Close()
		for range probes {
			offset, err := probeClock(ctx, client)
			if err != nil {
				return err
			}
			if best == nil || offset.UncertaintySeconds < best.UncertaintySeconds {
				best = &offset
			}
		}
		return nil
	})
	return best, err
}

func probeClock(ctx context.Context, client *kgo.Client) (ClockOffset, error) {
	const logAppendTime = 1
	start := time.Now()
	sent, err := client.ProduceSync(ctx, kgo.StringRecord("clock")).First()
	half := time.Since(start) / 2
	for err == nil {
		fetches := client.PollFetches(ctx)
		for r := range fetches.RecordsAll() {
			if r.Attrs.TimestampType() != logAppendTime {
				return ClockOffset{}, errors.New("the broker ignores message.timestamp.type=LogAppendTime")
			}
			if r.Offset == sent.Offset {
				return ClockOffset{start.Add(half).Sub(r.Timestamp).Seconds(), (half + time.Millisecond).Seconds()}, nil
			}
		}
		err = fetches.Err()
	}
	return ClockOffset{}, err
}
