package lab

import (
	"context"
	"errors"
	"fmt"

	"ringlog/perf"
)

// errOverloaded means that an open-loop run fell too far behind its schedule to finish it.
var errOverloaded = errors.New("the offered rate was not sustained")

// rawDriver sends pre-encoded Kafka requests, so that the generator uses little CPU.
type rawDriver struct{ kafkaTopics }

func rawLoad(job *Job) perf.Load {
	return perf.Load{
		RecordBytes: job.RecordBytes, BatchBytes: job.BatchBytes, Codec: job.Compression, Fill: newPayloads(job.Workload, 0).fill,
		Connections: job.Producers, Depth: job.Depth, Partitions: job.Partitions, Acks: job.Acks.Code, Durability: job.Durability,
		Rate: job.Rate, Duration: job.Length, Count: job.Count, Dial: job.Dial, Observer: job, Timeout: job.Timeout,
		Stamp: job.Groups > 0 && job.Compression == "none" && job.RecordBytes >= 16,
	}
}

func rawOutcome(report perf.Report, err error) error {
	if err == nil && report.UnsentRequests > 0 {
		return fmt.Errorf("%w: %d requests were not sent", errOverloaded, report.UnsentRequests)
	}
	return err
}

func (rawDriver) Produce(ctx context.Context, job Job) error {
	return rawOutcome(perf.Produce(ctx, perf.ProduceOptions{
		Load: rawLoad(&job), Brokers: job.Brokers, Topic: job.Topic, NoCreate: true, MetricsURL: "off"}))
}

func (rawDriver) Consume(ctx context.Context, job Job) error {
	if _, err := job.endOffsets(ctx); err != nil { // waits for the leaders, longer if there are many
		return err
	}
	options := perf.ConsumeOptions{Brokers: job.Brokers, Topic: job.Topic, Connections: job.Consumers,
		FromOffset: perf.FromEnd, Count: 1 << 62, Dial: job.Dial, Observer: &job, Timeout: job.Timeout}
	if job.Scan {
		options.FromOffset, options.Repeat = perf.FromEarliest, true
	}
	if job.backlog != nil {
		options.FromOffset = perf.FromEarliest
		job.Started(0)
		job.backlog.awaitRelease(ctx)
	}
	_, err := perf.Consume(ctx, options)
	return err
}

// Bare is the driver for the baseline server of ringlog perf bare.
type Bare struct {
	Binary string
	Server perf.BareServerOptions
}

// CreateTopic implements Driver. The server creates its own files.
func (Bare) CreateTopic(context.Context, Job) error { return nil }

// DeleteTopic implements Driver.
func (Bare) DeleteTopic(context.Context, Job) error { return nil }

// Consume implements Driver.
func (Bare) Consume(context.Context, Job) error { return errors.ErrUnsupported }

// Produce implements Driver.
func (b Bare) Produce(ctx context.Context, job Job) error {
	load := rawLoad(&job)
	if job.BatchBytes < 64<<10 { // one file, like a write-ahead log, is the faster way to store small batches
		load.Partitions = 1
	}
	return rawOutcome(perf.Bare(ctx, perf.BareOptions{Load: load,
		Server: b.Server, Command: []string{b.Binary, "perf", "bare", "--serve"}}))
}

func (b Bare) blocks() Blocks {
	return map[perf.History]Blocks{"": RecycledBlocks, perf.Recycled: RecycledBlocks, perf.Fresh: NewBlocks}[b.Server.History]
}
