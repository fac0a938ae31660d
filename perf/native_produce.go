package perf

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/client"
	"ringlog/perf/watchdog"
	"ringlog/record"
)

const nativeProduceNote = "native client: bytes count record values, and latency is per record"

// NativeAcks converts Kafka's value of acks (-1, 0 or 1) to the native client's.
func NativeAcks(acks int16) client.Acks {
	switch acks {
	case 0:
		return client.AcksNone
	case 1:
		return client.AcksLeader
	}
	return client.AcksAll
}

// ProduceNative is Produce through package client. options.Brokers are native addresses. Each connection is a
// producer that buffers up to Depth times BatchBytes.
func ProduceNative(ctx context.Context, options ProduceOptions) (Report, error) {
	options.EnsureDefaults()
	report := Report{Kind: "produce", Parameters: options, Environment: CurrentEnvironment(), Notes: []string{nativeProduceNote}}
	if err := options.Validate(); err != nil {
		return report, err
	}
	c, err := dialNative(ctx, options.Brokers, options.Dial, watchdog.ForPartitions(options.Timeout, options.Partitions))
	if err != nil {
		return report, err
	}
	defer c.Close()
	if err := prepareNativeTopic(ctx, c, &options, &report); err != nil {
		return report, err
	}
	metrics := newMetricsReader(&options)
	if err := metrics.begin(ctx); err != nil {
		return report, err
	}
	count := func(ctx context.Context) (total int64, err error) {
		ends, err := c.Offsets(ctx, options.Topic, client.Latest())
		for _, end := range ends {
			total += end
		}
		return total, err
	}
	if err := generateChecked(ctx, &options.Load, &report, count, func() error { return generateNative(ctx, c, &options, &report) }); err != nil {
		return report, err
	}
	err = metrics.end(ctx, &report, options.Acks != 0 && options.Codec == "none")
	return report, err
}

// dialNative returns a client whose calls end after timeout. It logs nothing, because the report lists the failures.
func dialNative(ctx context.Context, brokers []string, dial Dialer, timeout time.Duration) (*client.Client, error) {
	return client.Dial(ctx, client.Config{Brokers: brokers, DialContext: dial.DialContext, RetryTimeout: timeout, Logger: slog.New(slog.DiscardHandler)})
}

func prepareNativeTopic(ctx context.Context, c *client.Client, o *ProduceOptions, report *Report) error {
	report.Setup = o.setup(nativeDriver)
	_, err := c.DescribeTopic(ctx, o.Topic)
	if err == nil {
		report.Setup.Durability = ""
		report.Notes = append(report.Notes, "the topic exists, so its own flush.messages decides the durability")
	} else if errors.Is(err, client.ErrUnknownTopic) && !o.NoCreate {
		err = c.CreateTopic(ctx, o.Topic, client.TopicConfig{Partitions: int32(o.Partitions), ReplicationFactor: o.ReplicationFactor,
			Configs: map[string]string{"flush.messages": o.Durability.flushMessages()}})
	}
	if err == nil {
		var ends []int64
		ends, err = c.Offsets(ctx, o.Topic, client.Latest()) // waits for the leaders
		report.Setup.Partitions = len(ends)
	}
	return err
}

// nativeProducer uses the schedule and counters of a raw producer, which count each record as a request. The report takes
// its requests from the client.
type nativeProducer struct {
	producer
	options      *ProduceOptions
	client       *client.Producer
	values       [][]byte
	firstFailure error
}

func generateNative(ctx context.Context, c *client.Client, o *ProduceOptions, report *Report) (err error) {
	senders, producers := make([]nativeProducer, o.Connections), make([]*producer, o.Connections)
	for i := range senders {
		if err := senders[i].open(ctx, c, o); err != nil {
			return err
		}
		producers[i] = &senders[i].producer
	}
	meter := StartCPUMeter(o.ServerPID)
	report.Started = time.Now()
	schedule(producers, &o.Load, 1, report.Started)
	requests := func() int64 { return c.Stats().ProduceRequests }
	windows := startWindows(&o.Load, producers, o.ServerPID, report.Started, requests)
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	group, sending := errgroup.WithContext(ctx)
	var flows []watchdog.Progress
	for i := range senders {
		flows = append(flows, senders[i].progress)
		group.Go(func() error {
			defer senders[i].finished.Store(true)
			return errors.Join(senders[i].send(sending), senders[i].client.Close(sending))
		})
	}
	defer watchdog.Start(o.Timeout, fail, flows...)()
	if err = group.Wait(); err != nil {
		fail(err)
	}
	scheduled := o.awaitSchedule(ctx, report.Started, 1)
	report.CPU = meter.Stop()
	windows.finish()
	gather(report, producers, report.Started)
	report.Requests = requests()
	report.setRates(time.Duration(report.Seconds * float64(time.Second)))
	report.finishProducing(&o.Load, scheduled)
	var failure error
	for i := range senders {
		failure = cmp.Or(failure, senders[i].firstFailure)
	}
	return errors.Join(context.Cause(ctx), report.failure(), failure)
}

// progress is a watchdog.Progress. It uses the schedule, which saves counting each record that is sent.
func (p *nativeProducer) progress() (completed int64, waiting bool) {
	completed, _ = p.producer.progress()
	return completed, !p.finished.Load() && (p.pace == nil || time.Now().After(p.pace.due(completed)))
}

func (p *nativeProducer) open(ctx context.Context, c *client.Client, o *ProduceOptions) error {
	unpaced := o.Load
	unpaced.Rate = 0 // a full batch of different values, because the client does its own batching
	batch, _, err := buildBatch(&unpaced, 0)
	if err != nil {
		return err
	}
	var reader record.Reader
	defer reader.Close()
	for reader.Reset(batch); reader.Next(); {
		p.values = append(p.values, bytes.Clone(reader.Record().Value))
	}
	p.options, p.records, p.latency, p.lateness, p.errors = o, 1, NewHistogram(), NewHistogram(), map[string]int64{}
	p.client, err = c.NewProducer(ctx, client.ProducerConfig{Acks: NativeAcks(o.Acks), Compression: o.Codec, BatchBytes: o.BatchBytes,
		BufferBytes: o.Depth * max(o.BatchBytes, o.RecordBytes+record.HeaderBytes), MaxBlock: math.MaxInt64, DeliveryTimeout: max(drainTimeout, 2*o.Timeout)})
	return errors.Join(err, reader.Err())
}

func (p *nativeProducer) send(ctx context.Context) error {
	if p.pace != nil {
		defer p.pace.pacer.Close()
	}
	for n := int64(0); p.pace == nil || n < p.pace.count; n++ {
		since := time.Now()
		if p.budget.take(1, since) == 0 {
			if p.pace != nil {
				p.unsent = p.pace.count - n
			}
			break
		}
		if p.pace != nil {
			if since = p.pace.due(n); time.Until(since) > 0 && p.pace.pacer.Wait(ctx, since) == nil {
				RecordLatency(p.lateness, time.Since(since), 1)
			}
		}
		if err := p.sendOne(ctx, p.values[n%int64(len(p.values))], since); err != nil {
			return err
		}
	}
	return nil
}

func (p *nativeProducer) sendOne(ctx context.Context, value []byte, since time.Time) error {
	if p.options.Stamp {
		binary.BigEndian.PutUint64(value[copy(value, stampMark):], uint64(since.UnixMicro()))
	}
	return p.client.ProduceAsync(ctx, client.Record{Topic: p.options.Topic, Value: value, Timestamp: since}, func(_ client.Result, err error) {
		if errors.Is(err, client.ErrClosed) { // the run has ended
			return
		}
		p.noteOutcome(p.received.Load(), err != nil)
		failure, latency := "", time.Since(since)
		if err == nil {
			p.bytes += int64(p.options.RecordBytes)
		} else {
			failure, p.firstFailure = err.Error(), cmp.Or(p.firstFailure, err)
			p.errors[failure]++
		}
		p.lastReply = since.Add(latency)
		p.received.Add(1)
		if err == nil && p.options.Acks == 0 { // there is no acknowledgement to time
			p.tally.sent(1, p.options.RecordBytes)
			return
		}
		if err == nil {
			RecordLatency(p.latency, latency, 1)
		}
		p.tally.lock()
		defer p.tally.unlock()
		p.tally.replyLocked(latency, failure, p.options.RecordBytes)
	})
}
