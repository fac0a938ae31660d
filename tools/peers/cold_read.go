package main

import (
	"cmp"
	"context"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/bench/lab"
	"ringlog/perf"
)

// readCold fills a topic, empties the caches, and reads it once with a franz-go consumer's defaults.
func (e *experiment) readCold(ctx context.Context, s system, c *cluster, w lab.Workload) (lab.Result, error) {
	result := lab.Result{Label: s.name, Workload: w}
	result.Workload.Protocol, result.Workload.Producers, result.Workload.Scanners = "kafka", 0, 1
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	w.Durability = perf.Written
	err := lab.WithTopic(ctx, w, c.target, func(job lab.Job) error {
		job.Count = w.PrefillBytes / int64(w.RecordBytes)
		if err := job.Driver.Produce(ctx, job); err != nil {
			return err
		}
		if err := e.emptyCaches(ctx, s, c, job.Topic); err != nil {
			return err
		}
		began, usage, device := time.Now(), lab.WatchProcesses(c.target.PIDs), e.watchVolumes()
		return c.withClient(func(client *kgo.Client) error {
			read := &result.Scan
			for read.Records < job.Count {
				fetches := client.PollFetches(ctx)
				if err := fetches.Err(); err != nil {
					return err
				}
				read.Records += int64(fetches.NumRecords())
			}
			result.Seconds, result.Brokers, result.Device = time.Since(began).Seconds(), usage(), device()
			read.Bytes = read.Records * int64(w.RecordBytes)
			read.RecordsPerSecond, read.MBPerSecond = float64(read.Records)/result.Seconds, float64(read.Bytes)/1e6/result.Seconds
			return nil
		}, kgo.ConsumeTopics(job.Topic))
	})
	return result, err
}

// emptyCaches makes the next read of a topic go to the volume. Ringlog has a cache of its own, so it is restarted.
// Kafka keeps its warm JVM.
func (e *experiment) emptyCaches(ctx context.Context, s system, c *cluster, topic string) error {
	if !s.isKafka() {
		if err := c.interrupt(ctx, 0, syscall.SIGTERM, func() error { return nil }); err != nil {
			return err
		}
	}
	return cmp.Or(c.awaitEnds(ctx, topic), e.volumes[0].DropCache())
}
