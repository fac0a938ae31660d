package perf

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/client"
	"ringlog/perf/watchdog"
)

const nativeConsumeNote = "native client: the broker streams records, so requests count polls; bytes count record values, and latency is per record"

// nativeConsumer uses the counters of a raw consumer.
type nativeConsumer struct {
	consumer
	cluster *client.Client
	client  *client.Consumer
	cursors map[client.TopicPartition]cursor

	initialEnds []int64 // by partition
	offsets     map[client.TopicPartition]int64
	progressed  time.Time
	probed      time.Time
	stamps      map[int32]batchStamp // the latest of each partition
}

// batchStamp also applies to the following records with the same timestamp: Produce stamps only the first record of a batch.
type batchStamp struct{ timestamp, due time.Time }

// ConsumeNative is Consume through package client. options.Brokers are native addresses.
func ConsumeNative(ctx context.Context, options ConsumeOptions) (Report, error) {
	options.EnsureDefaults()
	report := Report{Kind: "consume", Parameters: options, Environment: CurrentEnvironment(), Setup: Setup{Driver: nativeDriver}, Notes: []string{nativeConsumeNote}}
	if err := options.Validate(); err != nil {
		return report, err
	}
	c, err := dialNative(ctx, options.Brokers, options.Dial, options.Timeout)
	if err != nil {
		return report, err
	}
	defer c.Close()
	readers, err := newNativeConsumers(ctx, c, &options)
	if err != nil {
		return report, err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	if options.Duration > 0 {
		defer time.AfterFunc(options.Duration, stop).Stop()
	}
	var total atomic.Int64
	count := func(records int) {
		if options.Count > 0 && total.Add(int64(records)) >= options.Count {
			stop()
		}
	}
	var counters []*consumer
	group, running := errgroup.WithContext(running)
	meter := StartCPUMeter(options.ServerPID)
	report.Started = time.Now()
	for _, r := range readers {
		counters = append(counters, &r.consumer)
		group.Go(func() error { return r.read(running, count) })
	}
	if err = group.Wait(); errors.Is(err, context.Canceled) {
		err = context.Cause(ctx)
	}
	report.CPU = meter.Stop()
	gatherConsumers(&report, &options, counters, NewHistogram(), report.Started)
	return report, err
}

func newNativeConsumers(ctx context.Context, c *client.Client, o *ConsumeOptions) (readers []*nativeConsumer, err error) {
	ends, err := c.Offsets(ctx, o.Topic, client.Latest())
	if err != nil {
		return nil, err
	}
	initialEnds := slices.Clone(ends)
	from, special := map[int64]client.Position{FromEarliest: client.Earliest(), FromEnd: client.Latest()}[o.FromOffset]
	if !special {
		from = client.AtOffset(o.FromOffset)
	}
	for i := range min(o.Connections, len(ends)) {
		config := client.ConsumerConfig{Partitions: map[client.TopicPartition]client.Position{}, PrefetchBytes: o.Depth * o.FetchBytesMax, MaxPollRecords: 5000}
		config.ReuseRecords = true // as the raw consumer reuses its buffers
		for partition := i; partition < len(ends); partition += o.Connections {
			config.Partitions[client.TopicPartition{Topic: o.Topic, Partition: int32(partition)}] = from
		}
		r := &nativeConsumer{consumer: consumer{options: o, latency: NewHistogram()}, cursors: map[client.TopicPartition]cursor{}, initialEnds: initialEnds, cluster: c,
			stamps: map[int32]batchStamp{}}
		if r.client, err = c.NewConsumer(ctx, config); err != nil {
			return nil, err
		}
		for at, first := range r.client.Offsets() {
			if !o.Repeat && (o.Duration > 0 || o.Count > 0) {
				ends[at.Partition] = math.MaxInt64
			}
			if first < ends[at.Partition] {
				r.cursors[at] = cursor{first: first, end: ends[at.Partition]}
			}
		}
		readers = append(readers, r)
	}
	return readers, nil
}

func (r *nativeConsumer) read(ctx context.Context, count func(records int)) error {
	defer r.client.Close(ctx)
	for len(r.cursors) > 0 {
		polling, cancel := context.WithTimeout(ctx, fetchWait) // the last offsets may hold no record
		records, err := r.client.Poll(polling)
		if cancel(); err != nil && (ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded)) {
			return err
		}
		r.measure(records)
		count(len(records))
		offsets := r.client.Offsets()
		if err := r.checkProgress(time.Now(), offsets, len(records)); err != nil {
			return err
		}
		if len(records) == 0 {
			if err := r.checkLeaders(ctx); err != nil {
				return err
			}
		}
		for at, offset := range offsets {
			if c, active := r.cursors[at]; !active || offset < c.end {
				continue
			} else if !r.options.Repeat {
				delete(r.cursors, at)
			} else if err := r.client.Seek(ctx, at, client.AtOffset(c.first)); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkProgress applies the timeout to the result of a poll. Waiting for new records is not an error.
func (r *nativeConsumer) checkProgress(now time.Time, offsets map[client.TopicPartition]int64, records int) error {
	if records > 0 || !maps.Equal(offsets, r.offsets) {
		r.offsets, r.progressed = offsets, now
	}
	if timeout := r.options.Timeout; timeout > 0 && now.Sub(r.progressed) > timeout {
		for at, offset := range offsets {
			if offset < r.initialEnds[at.Partition] {
				return fmt.Errorf("perf: waiting for offset %d of partition %d: %w", offset, at.Partition, watchdog.TimedOut(timeout))
			}
		}
	}
	return nil
}

// checkLeaders tells an idle topic from a frozen broker, which look the same to Poll.
func (r *nativeConsumer) checkLeaders(ctx context.Context) error {
	timeout := r.options.Timeout
	if timeout <= 0 || min(time.Since(r.progressed), time.Since(r.probed)) <= timeout/10 {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, watchdog.TimedOut(timeout))
	defer cancel()
	for {
		_, err := r.cluster.Offsets(ctx, r.options.Topic, client.Latest())
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if !errors.Is(err, client.ErrTimeout) { // the client's own limit may be shorter
			r.probed = time.Now()
			return err
		}
	}
}

func (r *nativeConsumer) measure(records []client.Record) {
	r.requests++
	r.records += int64(len(records))
	now := time.Now()
	if len(records) > 0 {
		r.lastRecord = now
	}
	for i := range records {
		value, since := records[i].Value, records[i].Timestamp
		if r.bytes += int64(len(value)); !r.options.EndToEnd {
			continue
		}
		at := records[i].Partition
		if len(value) >= stampBytes && string(value[:len(stampMark)]) == stampMark {
			since = time.UnixMicro(int64(binary.BigEndian.Uint64(value[len(stampMark):])))
			r.stamps[at] = batchStamp{records[i].Timestamp, since}
		} else if last := r.stamps[at]; last.timestamp.Equal(since) {
			since = last.due
		} else {
			r.unstamped = true
		}
		RecordLatency(r.latency, now.Sub(since), 1)
	}
}
