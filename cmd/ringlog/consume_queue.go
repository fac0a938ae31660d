package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/internal/admin/clusterstatus"
	"ringlog/internal/admin/queueadmin"
	"ringlog/internal/base/seek"
	"ringlog/meta"
)

const (
	// queueRecordsMax is how many records consume --queue locks at a time.
	queueRecordsMax = 500
	// queueIdleCheck is how long it waits for records before it checks whether the queue is drained.
	queueIdleCheck = 250 * time.Millisecond
)

// runQueue is `ringlog consume --queue`. A record is accepted only after it was written to the output.
func (c *consumeRun) runQueue(ctx context.Context, topics []string, until seek.Position) (err error) {
	switch {
	case c.group != "" || len(c.partitions) > 0:
		return usageErrorf("--queue cannot be used with --group or --partition")
	case c.positioned:
		return &failure{exitUsage, errors.New("--from and --isolation do not apply to a queue, whose workers share one position"),
			"move it with ringlog queue reset, or set share.auto.offset.reset or share.isolation.level with ringlog config set group"}
	case c.until != "" && (until.Kind != seek.End || !c.useKafka()):
		return usageErrorf("with --queue, --until takes only end, and needs --protocol kafka")
	case c.useKafka():
		err = c.workOverKafka(ctx, topics)
	default:
		err = explainNative(c.workNatively(ctx, topics))
	}
	if errors.Is(err, context.Canceled) && !c.hasEnd {
		return nil
	}
	return err
}

// wanted is how many more records may be locked.
func (c *consumeRun) wanted() int {
	if c.count == 0 {
		return queueRecordsMax
	}
	return int(min(c.count-c.printed, queueRecordsMax))
}

func (c *consumeRun) workOverKafka(ctx context.Context, topics []string) error {
	partitions, err := c.checkQueue(ctx, topics)
	if err != nil {
		return err
	}
	var unconfirmed atomic.Pointer[error]
	c.client, err = c.app.connect(ctx, kgo.ShareGroup(c.queue), kgo.ConsumeTopics(topics...), kgo.ShareMaxRecords(int32(c.wanted())), kgo.ShareMaxRecordsStrict(),
		kgo.FetchMaxWait(queueIdleCheck), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				unconfirmed.Store(&err)
			}
		}))
	if err != nil {
		return err
	}
	defer c.client.Close()
	for done := false; !done && err == nil; {
		var records []*kgo.Record
		if records, err = c.pollQueue(ctx); len(records) > 0 {
			err = cmp.Or(c.printAndAccept(ctx, records), err)
		} else if err == nil {
			done, err = c.drained(ctx, partitions)
		}
		done = done || c.wanted() == 0
		if lost := unconfirmed.Swap(nil); lost != nil && err == nil {
			if err = fmt.Errorf("queue %q did not confirm printed records, so they may be delivered again: %w", c.queue, *lost); !done {
				_, err = fmt.Fprintf(c.app.errorOutput, "warning: %v\n", err)
			}
		}
	}
	return err
}

// checkQueue returns the partition count of each topic.
func (c *consumeRun) checkQueue(ctx context.Context, topics []string) (partitions map[string]int, err error) {
	partitions = map[string]int{}
	return partitions, c.app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
		if reason := clusterstatus.ExplainPending(ctx, client, meta.FeatureQueues); reason != "" {
			return &failure{code: exitRefused, cause: errors.New(reason)}
		}
		for _, topic := range topics {
			numbers, err := partitionsOf(ctx, admin, topic)
			if partitions[topic] = len(numbers); err != nil {
				return err
			}
		}
		listed, err := admin.ListGroups(ctx)
		if g, exists := listed[c.queue]; exists && !isQueue(g) {
			return notAQueue(c.queue)
		} else if !exists && err == nil {
			fmt.Fprintf(c.app.errorOutput, "queue %s is new and starts at its share.auto.offset.reset, by default after the existing records\n", printable(c.queue))
		}
		return nil
	})
}

func (c *consumeRun) pollQueue(ctx context.Context) ([]*kgo.Record, error) {
	polling, cancel := context.WithTimeout(ctx, 2*queueIdleCheck)
	defer cancel()
	fetches := c.client.PollRecords(polling, c.wanted())
	for _, failed := range fetches.Errors() {
		if _, refused := errors.AsType[*kerr.Error](failed.Err); refused && !kerr.IsRetriable(failed.Err) {
			return fetches.Records(), fmt.Errorf("queue %q: %w", c.queue, failed.Err)
		}
	}
	return fetches.Records(), ctx.Err()
}

// printAndAccept waits for the acknowledgements even after an interrupt.
func (c *consumeRun) printAndAccept(ctx context.Context, records []*kgo.Record) error {
	err := c.printJobs(records...)
	if err == nil {
		c.client.MarkAcks(kgo.AckAccept)
	} else {
		c.client.MarkAcks(kgo.AckRelease)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.app.timeout)
	defer cancel()
	return cmp.Or(err, c.client.FlushAcks(ctx))
}

func (c *consumeRun) printJobs(records ...*kgo.Record) (err error) {
	for i := 0; i < len(records) && err == nil; i++ {
		err = c.write(records[i])
	}
	if err = cmp.Or(err, c.output.Flush()); err != nil {
		return fmt.Errorf("writing records: %w", err)
	}
	c.printed += int64(len(records))
	return nil
}

// drained reports whether --until end is reached. With any end, it fails if the cluster is unreachable.
func (c *consumeRun) drained(ctx context.Context, partitions map[string]int) (bool, error) {
	if !c.hasEnd {
		return false, nil
	}
	q, err := queueadmin.DescribeBacklog(ctx, c.client, c.queue)
	if errors.Is(err, kerr.GroupIDNotFound) { // still joining
		return false, nil
	}
	if err != nil || c.until == "" {
		return false, err
	}
	for topic, count := range partitions {
		if !q.Drained(topic, count) {
			return false, nil
		}
	}
	return true, nil
}

func (c *consumeRun) workNatively(ctx context.Context, topics []string) error {
	cluster, err := c.app.dialNative(ctx, c.protocolFlags)
	if err != nil {
		return err
	}
	defer cluster.Close()
	working, stop := context.WithCancel(ctx)
	defer stop()
	var failed error
	var warning sync.Mutex
	config := client.WorkerConfig{Group: c.queue, Topics: topics, OnError: func(err error) {
		warning.Lock()
		defer warning.Unlock()
		fmt.Fprintf(c.app.errorOutput, "warning: %s\n", escapeControls(err.Error()))
	}}
	if c.count == 0 { // records that are locked but not printed would lose an attempt
		config.Prefetch = queueRecordsMax
	}
	var out kgo.Record
	err = cluster.Work(working, config, func(_ context.Context, job client.Job) error {
		if failed == nil && c.wanted() > 0 {
			if failed = c.printJobs(toKafkaRecord(job.Record, &out)); failed != nil || c.wanted() == 0 {
				stop()
			}
			return failed
		}
		return client.RetryAfter(0, errors.New("ringlog consume has ended"))
	})
	return cmp.Or(failed, err, ctx.Err())
}
