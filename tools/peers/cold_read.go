package main

import (
	"cmp"
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/perf"
	"ringlog/perf/lab"
)

const (
	historyTimeout = 5 * time.Minute
	// coldShareMin is the part of a cold read that must come from the volume.
	coldShareMin = 0.9
)

// readCold measures the first read of a topic after the caches were emptied.
func (e *experiment) readCold(ctx context.Context, r row, s system, w lab.Workload) (lab.Result, error) {
	return e.withHistory(ctx, s, w, func(ctx context.Context, job lab.Job) (lab.Result, error) {
		return e.fillAndReadCold(ctx, r, s, w, job)
	})
}

// readAgain measures the next reader of the same records, which gets what the first one left in memory.
func (e *experiment) readAgain(ctx context.Context, r row, s system, w lab.Workload) (lab.Result, error) {
	return e.withHistory(ctx, s, w, func(ctx context.Context, job lab.Job) (lab.Result, error) {
		if first, err := e.fillAndReadCold(ctx, r, s, w, job); err != nil {
			return first, err
		}
		return e.readHistory(ctx, s, w, job)
	})
}

// withHistory calls run with an empty topic, and a job that fills it.
func (e *experiment) withHistory(ctx context.Context, s system, w lab.Workload, run func(context.Context, lab.Job) (lab.Result, error)) (lab.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	result := historyResult(s, w)
	w.Durability = perf.Written
	err := lab.WithTopic(ctx, w, e.clusters[s.server].target, func(job lab.Job) (err error) {
		job.Count = w.PrefillBytes / int64(w.RecordBytes)
		result, err = run(ctx, job)
		return err
	})
	return result, err
}

func historyResult(s system, w lab.Workload) lab.Result {
	w.Protocol, w.Producers, w.Scanners = "kafka", 0, 1
	return lab.Result{Label: s.name, Workload: w}
}

// fillAndReadCold fails if a cache has survived emptyCaches.
func (e *experiment) fillAndReadCold(ctx context.Context, r row, s system, w lab.Workload, job lab.Job) (lab.Result, error) {
	err := e.withoutLimits(r, func() error {
		if err := job.Driver.Produce(ctx, job); err != nil {
			return err
		}
		return e.emptyCaches(ctx, s, e.clusters[s.server], job.Topic)
	})
	if err != nil {
		return historyResult(s, w), err
	}
	result, err := e.readHistory(ctx, s, w, job)
	if err == nil && result.Device != nil && float64(result.Device.ReadBytes) < coldShareMin*float64(result.Scan.Bytes) {
		err = fmt.Errorf("the read was not cold: %d of %d bytes came from the volume", result.Device.ReadBytes, result.Scan.Bytes)
	}
	return result, err
}

// readHistory reads the job's topic once, with a franz-go consumer's defaults.
func (e *experiment) readHistory(ctx context.Context, s system, w lab.Workload, job lab.Job) (lab.Result, error) {
	c, result := e.clusters[s.server], historyResult(s, w)
	began, usage, device := time.Now(), lab.WatchProcesses(c.target.PIDs), e.watchVolumes()
	err := c.withClient(func(client *kgo.Client) error {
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
