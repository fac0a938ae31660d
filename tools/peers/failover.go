package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/perf"
	"ringlog/perf/lab"
)

// impatient makes a client give up on a request after a second, so that the outage is the cluster's and not its own.
var impatient = []kgo.Opt{kgo.ProduceRequestTimeout(500 * time.Millisecond), kgo.RequestTimeoutOverhead(500 * time.Millisecond),
	kgo.MetadataMinAge(50 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.ProducerLinger(0)}

// failOver signals a partition's leader. The result's only latency is that of the next record.
func (c *cluster) failOver(ctx context.Context, s system, w lab.Workload, signal syscall.Signal) (lab.Result, error) {
	const earlierRecords = 100
	result := lab.Result{Label: s.name, Workload: w}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	err := lab.WithTopic(ctx, w, c.target, func(job lab.Job) error {
		return c.withClient(func(client *kgo.Client) error {
			produce := func(offset int64) error {
				record, err := client.ProduceSync(ctx, &kgo.Record{Topic: job.Topic, Value: make([]byte, w.RecordBytes)}).First()
				if err == nil && record.Offset != offset {
					return fmt.Errorf("record %d got offset %d, so records were lost or repeated", offset, record.Offset)
				}
				return err
			}
			for offset := range int64(earlierRecords) {
				if err := produce(offset); err != nil {
					return err
				}
			}
			leader, err := c.awaitInSync(ctx, job.Topic)
			if err != nil {
				return err
			}
			err = c.interrupt(ctx, leader, signal, func() error {
				began, histogram := time.Now(), perf.NewHistogram()
				err := produce(earlierRecords)
				perf.RecordLatency(histogram, time.Since(began), 1)
				result.Seconds, result.Produce.Latency = time.Since(began).Seconds(), perf.Summarise(histogram)
				return err
			})
			if err == nil {
				_, err = c.awaitInSync(ctx, job.Topic)
			}
			return err
		}, impatient...)
	})
	return result, err
}

// awaitInSync waits until every node is in the ISR of a topic's first partition, and returns the index of the leader.
func (c *cluster) awaitInSync(ctx context.Context, topic string) (leader int, err error) {
	err = c.retry(ctx, func(ctx context.Context, admin *kadm.Client) error {
		metadata, err := admin.Metadata(ctx, topic)
		partition := metadata.Topics[topic].Partitions[0]
		for _, b := range metadata.Brokers {
			if b.NodeID == partition.Leader && len(partition.ISR) == c.nodes {
				leader = slices.Index(c.target.Brokers, fmt.Sprint(b.Host, ":", b.Port))
				return nil
			}
		}
		return cmp.Or(err, errors.New("not all replicas are in sync"))
	})
	return leader, err
}
