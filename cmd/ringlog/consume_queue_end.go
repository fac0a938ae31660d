package main

// consume --queue --until end runs until the queue has no unfinished record. With Flink or Streams that never happens,
// because some transaction is always open. As package logend defines, the run therefore waits only for the transactions
// below the ends that it found at its start.

import (
	"context"
	"errors"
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
	if err != nil || c.until == "" {
		return false, err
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
