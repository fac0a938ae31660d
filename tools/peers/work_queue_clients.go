package main

// Each worker has a connection of its own, accepts every job, and holds at most the workload's depth of them.

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/client"
	"ringlog/perf/lab"
)

var (
	// Ringlog's first worker creates the queue.
	ringlogQueue   = queueSystem{func(context.Context, *lab.Job) error { return nil }, workOnRinglog}
	kafkaQueue     = queueSystem{startShareGroupAtEarliest, workOnKafka}
	jetStreamQueue = queueSystem{createJetStreamConsumer, workOnJetStream}
)

func workOnRinglog(ctx context.Context, job *lab.Job, finished func()) error {
	c, err := client.Dial(ctx, client.Config{Brokers: job.NativeBrokers})
	if err != nil {
		return err
	}
	defer c.Close()
	config := client.WorkerConfig{Group: job.Group, Topics: []string{job.Topic}, Concurrency: job.Depth}
	return c.Work(ctx, config, func(context.Context, client.Job) error {
		finished()
		return nil
	})
}

func startShareGroupAtEarliest(ctx context.Context, job *lab.Job) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(job.Brokers...))
	if err != nil {
		return err
	}
	defer c.Close()
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: job.Group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}
	response, err := request.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.Resources[0].ErrorCode)
}

// workOnKafka accepts the jobs of each poll with the next one.
func workOnKafka(ctx context.Context, job *lab.Job, finished func()) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(job.Brokers...), kgo.ConsumeTopics(job.Topic), kgo.DisableClientMetrics(),
		kgo.ShareGroup(job.Group), kgo.ShareMaxRecords(int32(job.Depth)), kgo.ShareMaxRecordsStrict())
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err := fetches.Err(); err != nil && !kerr.IsRetriable(err) {
			return err
		}
		for range fetches.NumRecords() {
			finished()
		}
	}
}

func createJetStreamConsumer(ctx context.Context, job *lab.Job) error {
	return eachStream(ctx, job, func(ctx context.Context, c jetstream.JetStream, stream string) error {
		_, err := c.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{Durable: job.Group, MaxAckPending: job.Consumers * job.Depth})
		return err
	})
}

// workOnJetStream does not wait for the server to confirm an acknowledgement.
func workOnJetStream(ctx context.Context, job *lab.Job, finished func()) error {
	c, err := connectJetStream(job)
	if err != nil {
		return err
	}
	defer c.Conn().Close()
	consumer, err := c.Consumer(ctx, streamNames(job)[0], job.Group)
	if err != nil {
		return err
	}
	messages, err := consumer.Messages(jetstream.PullMaxMessages(job.Depth))
	if err != nil {
		return err
	}
	defer messages.Stop()
	defer context.AfterFunc(ctx, messages.Stop)()
	for {
		message, err := messages.Next()
		if errors.Is(err, jetstream.ErrMsgIteratorClosed) && ctx.Err() != nil {
			return nil
		}
		if err == nil {
			finished()
			err = message.Ack()
		}
		if err != nil {
			return err
		}
	}
}
