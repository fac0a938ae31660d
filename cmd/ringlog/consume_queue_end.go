package main

// consume --queue --until end runs until the queue has no unfinished record. With Flink or Streams that never happens,
// because some transaction is always open. As package logend defines, the run therefore waits only for the transactions
// below the ends that it found at its start.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/admin/queueadmin"
	"ringlog/internal/base/logend"
)

func (c *consumeRun) fixQueueEnds(ctx context.Context, admin *kadm.Client, topics []string) {
	if c.until != "" {
		c.ends, c.waits = kafkaEnds{c}, map[topicPartition]*logend.Wait{}
		c.queueEnds, _ = admin.ListEndOffsets(ctx, topics...) // see queueEnd
	}
}

// queueEnd makes the run wait for every transaction of a partition whose end it does not know.
func (c *consumeRun) queueEnd(at topicPartition) int64 {
	if end, found := c.queueEnds.Lookup(at.topic, at.partition); found && end.Err == nil {
		return end.Offset
	}
	return math.MaxInt64
}

// drained reports whether --until end is reached. With any end, it fails if the cluster is unreachable.
func (c *consumeRun) drained(ctx context.Context, known kadm.TopicDetails) (bool, error) {
	if !c.hasEnd {
		return false, nil
	}
	q, err := queueadmin.DescribeBacklog(ctx, c.client, c.queue)
	if errors.Is(err, kerr.GroupIDNotFound) { // still joining
		return false, nil
	}
	if err != nil {
		return false, err
	}
	c.checkStuckLetters(ctx, q)
	if c.until == "" {
		return false, nil
	}
	done, blocked := true, map[topicPartition]*span{}
	for name, topic := range known {
		if q.Drained(name, len(topic.Partitions)) {
			continue
		}
		stable := c.ends.stable(ctx, name) // after the backlog, so that only an open transaction keeps this at the queue's start
		for i := range q.Partitions {
			p := &q.Partitions[i]
			offset, listed := stable[p.Partition]
			if p.Topic != name || !listed || p.Lag == nil || *p.Lag == 0 || p.Start == nil || *p.Start != offset {
				continue
			}
			at := topicPartition{name, p.Partition}
			if end := c.queueEnd(at); offset < end {
				blocked[at] = &span{next: offset, end: end, logEnd: end, stableEnd: offset}
			} else {
				*p.Lag = 0
			}
		}
		done = done && q.Drained(name, len(topic.Partitions))
	}
	_, err = c.checkBlocked(ctx, blocked)
	return done, err
}

// checkStuckLetters warns once if dead letters cannot be written. If their topic does not exist, waiting cannot help, so
// it takes their jobs out of the lag. The broker still writes those letters once it can.
func (c *consumeRun) checkStuckLetters(ctx context.Context, q *queueadmin.Queue) {
	var cause string
	for _, p := range q.Partitions {
		cause = cmp.Or(cause, p.DeadLetterError)
	}
	if cause == "" {
		return
	}
	missing := isTopicMissing(ctx, kadm.NewClient(c.client), q.DeadLetterTopic)
	for _, p := range q.Partitions {
		if missing && p.Counts != nil {
			*p.Lag = p.Waiting + p.InFlight + p.BackedOff
		}
	}
	if c.warnedOfLetters {
		return
	}
	c.warnedOfLetters = true
	effect := "they can hold up other jobs"
	if !missing && c.until != "" {
		effect = "--until end waits for them"
	}
	fmt.Fprintf(c.app.errorOutput, "warning: queue %s: dead letters cannot be written and are being retried, and %s: %s\n", printable(c.queue), effect, escapeControls(cause))
}
