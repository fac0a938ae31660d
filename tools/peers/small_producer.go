package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/perf"
	"ringlog/perf/lab"
)

// drainMax bounds the wait for records that were scheduled before the end of a measured period.
const drainMax = 30 * time.Second

// withSmallProducer sends a paced workload while it calls task, whose length is not known in advance, unlike that of a
// lab.Run. The result has the task's duration, and the records that were scheduled during it.
func (c *cluster) withSmallProducer(ctx context.Context, s system, w lab.Workload, task func(context.Context) error) (lab.Result, error) {
	result := lab.Result{Label: s.name, Workload: w}
	err := lab.WithTopic(ctx, w, c.target, func(job lab.Job) error {
		acks := &acknowledgements{}
		load := perf.Load{RecordBytes: w.RecordBytes, BatchBytes: w.BatchBytes, Connections: w.Producers, Depth: w.Depth, Partitions: w.Partitions,
			Acks: w.Acks.Code, Durability: w.Durability, Rate: w.Rate, Duration: time.Hour, Observer: acks}
		var producer sync.WaitGroup
		defer producer.Wait()
		ctx, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		producer.Go(func() {
			_, err := perf.Produce(ctx, perf.ProduceOptions{Load: load, Brokers: job.Brokers, Topic: job.Topic, NoCreate: true, MetricsURL: "off"})
			stop(errors.Join(errors.New("the small producer ended early"), err))
		})
		if err := acks.awaitScheduledAfter(ctx, time.Now().Add(w.WarmUp.Duration)); err != nil {
			return err
		}
		from := time.Now()
		if err := task(ctx); err != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		to := time.Now()
		// A stall at the end must count, so the period's last records are awaited.
		if err := acks.awaitScheduledAfter(ctx, to); err != nil {
			return err
		}
		result.Started, result.Seconds, result.Produce = from, to.Sub(from).Seconds(), acks.flow(from, to, w.RecordBytes)
		return nil
	})
	return result, err
}

// acknowledgements is a perf.Observer that keeps every acknowledged batch.
type acknowledgements struct {
	mutex   sync.Mutex
	batches []acknowledgement
}

type acknowledgement struct {
	scheduled time.Time
	latency   time.Duration
	records   int64
}

func (*acknowledgements) Started(int)        {}
func (*acknowledgements) Late(time.Duration) {}

func (a *acknowledgements) Completed(since, now time.Time, records, _ int64) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	a.batches = append(a.batches, acknowledgement{since, now.Sub(since), records})
}

func (a *acknowledgements) lastScheduled() time.Time {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	if len(a.batches) == 0 {
		return time.Time{}
	}
	return a.batches[len(a.batches)-1].scheduled
}

// awaitScheduledAfter waits for the acknowledgement of a record that was scheduled after a moment.
func (a *acknowledgements) awaitScheduledAfter(ctx context.Context, moment time.Time) error {
	for !a.lastScheduled().After(moment) {
		if time.Since(moment) > drainMax {
			return fmt.Errorf("the small producer is more than %v behind", drainMax)
		}
		if pacing.Sleep(ctx, 20*time.Millisecond) != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

// flow has the latency of the records that were scheduled in a period, however late they were acknowledged, and the
// rate of those that were acknowledged in it.
func (a *acknowledgements) flow(from, to time.Time, recordBytes int) (flow lab.Flow) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	within := func(moment time.Time) bool { return !moment.Before(from) && moment.Before(to) }
	histogram := perf.NewHistogram()
	for _, batch := range a.batches {
		if within(batch.scheduled) {
			perf.RecordLatency(histogram, batch.latency, batch.records)
		}
		if within(batch.scheduled.Add(batch.latency)) {
			flow.Records += batch.records
		}
	}
	seconds := to.Sub(from).Seconds()
	flow.Bytes, flow.Latency = flow.Records*int64(recordBytes), perf.Summarise(histogram)
	flow.RecordsPerSecond, flow.MBPerSecond = float64(flow.Records)/seconds, float64(flow.Bytes)/1e6/seconds
	return flow
}
