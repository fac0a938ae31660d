package main

// A run of a queue row submits jobs to a new topic, starts the workers, and times the middle of the drain. The workers
// have joined by then, and none of them has run out of jobs. Each run submits as many jobs as the system's last rate
// predicts for the row's duration. The workload's consumers are the workers, and its depth is the jobs in flight at each.

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"ringlog/perf"
	"ringlog/perf/lab"
)

const (
	// queueRateMin is the lowest predicted rate, in jobs per second. With fewer jobs, the start of the workers would count.
	queueRateMin = 30_000
	// queueTimeout bounds a run, including the submission of its jobs.
	queueTimeout = 3 * time.Minute
	// The measured period lies between these shares of the jobs.
	queueMeasuredFrom, queueMeasuredTo = 0.25, 0.9
)

// queueSystem is how one system's queue is used. Its workers call finished for each job, until ctx ends.
type queueSystem struct {
	create func(ctx context.Context, job *lab.Job) error
	work   func(ctx context.Context, job *lab.Job, finished func()) error
}

// runQueue is lab.Run for workers with empty handlers.
func (e *experiment) runQueue(ctx context.Context, s system, w lab.Workload) (lab.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	result := lab.Result{Label: s.name, Workload: w, Congestion: perf.CurrentEnvironment().Congestion}
	result.Workload.Protocol, result.Workload.Producers, result.Workload.Scanners = "queue", 0, w.Consumers

	queue, target := ringlogQueue, e.clusters[s.server].targetFor(s)
	switch {
	case s.isKafka():
		queue = kafkaQueue
	case s.isJetStream():
		queue, target.Driver, w.Partitions = jetStreamQueue, jetStreamDriver{retention: jetstream.WorkQueuePolicy}, 1
	}
	key := [2]string{w.Name, s.name}
	err := lab.WithTopic(ctx, w, target, func(job lab.Job) (err error) {
		job.Group = job.Topic
		job.Count = int64(max(e.queueRates[key], queueRateMin) * w.Duration.Seconds() / (queueMeasuredTo - queueMeasuredFrom))
		if err := submitJobs(ctx, job); err != nil {
			return fmt.Errorf("submit jobs: %w", err)
		}
		if err := queue.create(ctx, &job); err != nil {
			return fmt.Errorf("create the queue: %w", err)
		}
		result.Started = time.Now()
		result.Sample, err = drain(ctx, &job, queue)
		return err
	})
	e.queueRates[key] = result.Scan.RecordsPerSecond
	return result, err
}

// submitJobs keeps more requests in flight than the workers keep jobs, to save time.
func submitJobs(ctx context.Context, job lab.Job) error {
	job.Producers, job.Depth = 8, 64
	return job.Driver.Produce(ctx, job)
}

// drain runs the workers until the measured period is over.
func drain(ctx context.Context, job *lab.Job, queue queueSystem) (sample lab.Sample, err error) {
	from, to := int64(queueMeasuredFrom*float64(job.Count)), int64(queueMeasuredTo*float64(job.Count))
	var count atomic.Int64
	var began, ended time.Time
	beginning, end := make(chan struct{}), make(chan struct{})
	finished := func() {
		switch count.Add(1) {
		case from:
			began = time.Now()
			close(beginning)
		case to:
			ended = time.Now()
			close(end)
		}
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	workers, ctx := errgroup.WithContext(ctx)
	for range job.Consumers {
		workers.Go(func() error { return queue.work(ctx, job, finished) })
	}
	reached := func(mark <-chan struct{}) bool {
		select {
		case <-mark:
			return true
		case <-ctx.Done():
			return false
		}
	}
	if reached(beginning) {
		if usage := lab.WatchProcesses(job.PIDs); reached(end) {
			sample.Brokers = usage()
			stop()
			sample.Seconds, sample.Scan = ended.Sub(began).Seconds(), jobFlow(to-from, job.RecordBytes, ended.Sub(began))
			return sample, workers.Wait()
		}
	}
	return sample, fmt.Errorf("the workers finished %d of %d jobs: %w", count.Load(), job.Count, errors.Join(workers.Wait(), ctx.Err()))
}

func jobFlow(jobs int64, jobBytes int, period time.Duration) lab.Flow {
	rate := float64(jobs) / period.Seconds()
	return lab.Flow{Totals: lab.Totals{Records: jobs, Bytes: jobs * int64(jobBytes)}, RecordsPerSecond: rate, MBPerSecond: rate * float64(jobBytes) / 1e6}
}
