package main

// A leader without its in-sync replicas serves its committed records, but cannot confirm that they are all.
// consume then prints those records, and fails if it had to stop at an unconfirmed end.

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/readable"
	"ringlog/client"
	"ringlog/internal/base/reqtimeout"
	"ringlog/internal/base/seek"
)

// spansOf is resolveSpans with unconfirmed offsets where there are no others.
func (k kafkaEnds) spansOf(ctx context.Context, topic string, from, until seek.Position) (map[int32]*span, error) {
	admin := kadm.NewClient(k.client)
	admin.SetTimeoutMillis(reqtimeout.Extend(k.client, reqtimeout.AdminMillis))
	partitions, err := partitionsOf(ctx, admin, topic)
	if err != nil {
		return nil, err
	}
	var unconfirmed []int32
	spans, err := placeSpans(topic, partitions, k.partitions, from, until, k.isolation, func(partitions []int32, p seek.Position, isolation string) (map[int32]int64, error) {
		offsets, err := listOffsets(ctx, admin, topic, p, isolation)
		query := readable.Query{Topic: topic, Timestamp: readable.End, Committed: isolation == readCommitted}
		if p.Kind == seek.Time {
			query.Timestamp = max(p.At.UnixMilli(), 0)
		}
		if p.Kind != seek.Beginning {
			unconfirmed = append(unconfirmed, readable.Fill(ctx, k.client, offsets, query)...)
		}
		return listed(partitions, topic)(offsets, err)
	})
	if err != nil && len(unconfirmed) > 0 { // a missing offset may exist after all
		return nil, unconfirmedEnd(topic, unconfirmed)
	}
	unconfirmed = slices.DeleteFunc(unconfirmed, func(partition int32) bool {
		s := spans[partition]
		return s == nil || !dependsOnEnd(from, s.next, s.logEnd) && !dependsOnEnd(until, s.end, s.logEnd)
	})
	if len(unconfirmed) > 0 {
		k.incomplete = unconfirmedEnd(topic, unconfirmed)
		if until.Kind == seek.Never {
			fmt.Fprintf(k.app.errorOutput, "warning: the end of topic %q is unconfirmed, so the output may start earlier than --from says\n", topic)
		}
	}
	return spans, err
}

// dependsOnEnd reports whether a position could resolve to another offset if the log were longer.
func dependsOnEnd(p seek.Position, resolved, logEnd int64) bool {
	if p.Kind == seek.Time {
		return resolved >= logEnd
	}
	return !isFixed(p)
}

func isFixed(p seek.Position) bool {
	return p.Kind == seek.Beginning || p.Kind == seek.Offset || p.Kind == seek.Never
}

func unconfirmedEnd(topic string, partitions []int32) error {
	partitions = slices.Compact(slices.Sorted(slices.Values(partitions)))
	return &failure{exitRefused, fmt.Errorf("topic %q may have more records: the leader cannot confirm the end of partition %s (OFFSET_NOT_AVAILABLE)", topic, joinNumbers(partitions)),
		"it does not reach enough replicas; for the cause: ringlog cluster status"}
}

// incompleteOutput is the failure of a finished run whose output could have been different with confirmed ends.
func (c *consumeRun) incompleteOutput(from seek.Position) error {
	reachedCount := c.count > 0 && c.printed == c.count && from.Kind != seek.Last
	if !c.hasEnd || reachedCount {
		return nil
	}
	return c.incomplete
}

// endAttemptsMax is how many times --timeout a native run reads without its ends.
const endAttemptsMax = 6

// confirmEnds asks again for the ends of a native run, which reads without them until it is idle. Producers could keep it
// busy for ever, so it fails after endAttemptsMax.
func (n *nativeConsume) confirmEnds(ctx context.Context) error {
	if n.incomplete == nil || time.Since(n.endsAskedAt) < n.app.timeout {
		return nil
	}
	if n.endAttempts++; n.endAttempts > endAttemptsMax {
		return n.incomplete
	}
	n.endsAskedAt = time.Now()
	ctx, cancel := context.WithTimeout(ctx, idleCheck)
	defer cancel()
	for _, topic := range n.topics {
		ends, err := n.cluster.Offsets(ctx, topic, client.Latest())
		if err != nil {
			return nil
		}
		for partition, end := range ends {
			if s := n.spans[topicPartition{topic, int32(partition)}]; s != nil {
				s.end, s.logEnd, s.stableEnd = min(s.end, end), end, 0
			}
		}
	}
	n.incomplete = nil
	n.dropFinished()
	return nil
}
