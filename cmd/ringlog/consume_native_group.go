package main

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
)

// printAndCommit commits the delivered records of a poll, even after an interrupt or an error.
func (n *nativeConsume) printAndCommit(ctx context.Context, records []*kgo.Record) error {
	committing := context.WithoutCancel(ctx)
	delivered, err := n.deliver(ctx, records, func(delivered int) {
		_ = n.consumer.CommitOffsets(committing, offsetsAfter(records[:delivered])) // the last commit reports a failure
	})
	offsets := offsetsAfter(records[:delivered])
	if delivered == len(records) {
		n.passMarkers(offsets)
	}
	n.advanceSpans()
	if len(offsets) == 0 {
		return err
	}
	return n.explainCommit(n.consumer.CommitOffsets(committing, offsets), err)
}

func offsetsAfter(records []*kgo.Record) map[client.TopicPartition]int64 {
	offsets := map[client.TopicPartition]int64{}
	for _, r := range records {
		offsets[client.TopicPartition{Topic: r.Topic, Partition: r.Partition}] = r.Offset + 1
	}
	return offsets
}

// passMarkers moves offsets past the markers and aborted records that the consumer has skipped. Otherwise they would
// count as lag, and later as a gap.
func (n *nativeConsume) passMarkers(offsets map[client.TopicPartition]int64) {
	for at, position := range n.consumer.Offsets() {
		span := n.spans[topicPartition{at.Topic, at.Partition}]
		_, printed := offsets[at]
		if span != nil && (printed || span.next < position && position <= span.end) {
			offsets[at] = min(position, span.end)
		}
	}
}

// skipCommitted drops the spans that the group has completed. It reports whether all spans had an offset.
func (n *nativeConsume) skipCommitted(ctx context.Context) (stored bool, err error) {
	if n.group == "" || n.until == "" {
		return true, nil
	}
	commits := map[string][]int64{}
	for _, topic := range n.topics {
		if commits[topic], err = n.cluster.CommittedOffsets(ctx, n.group, topic); err != nil {
			return false, err
		}
	}
	stored = true
	err = n.resumeAt(func(at topicPartition) int64 {
		commit := offsetAt(commits[at.topic], at.partition)
		stored = stored && commit >= 0
		return commit
	}, func(topic string) map[int32]int64 {
		ends, _ := n.cluster.Offsets(ctx, topic, client.Latest()) // an end that is unknown proves nothing
		return offsetsByPartition(ends)
	})
	return stored, err
}

// offsetAt returns -1 for a partition that a recreated topic lacks.
func offsetAt(offsets []int64, partition int32) int64 {
	if int(partition) >= len(offsets) {
		return -1
	}
	return offsets[partition]
}

// passGaps moves the partitions that a poll found out of range to their log start. It returns the poll's other errors.
func (n *nativeConsume) passGaps(ctx context.Context, pollErr error) (err error) {
	causes := []error{pollErr}
	if joined, ok := pollErr.(interface{ Unwrap() []error }); ok {
		causes = joined.Unwrap()
	}
	commits, logStarts := map[string][]int64{}, map[string][]int64{}
	moved := map[client.TopicPartition]int64{}
	for _, cause := range causes {
		failed, ok := errors.AsType[*client.PartitionError](cause)
		if !ok || !errors.Is(failed, client.ErrOffsetOutOfRange) {
			return cause
		}
		at := topicPartition{failed.Topic, failed.Partition}
		if n.spanOf(at) == nil {
			continue
		}
		if commits[at.topic] == nil {
			if commits[at.topic], err = n.cluster.CommittedOffsets(ctx, n.group, at.topic); err != nil {
				return err
			}
			if logStarts[at.topic], err = n.cluster.Offsets(ctx, at.topic, client.Earliest()); err != nil {
				return err
			}
		}
		logStart := offsetAt(logStarts[at.topic], at.partition)
		if err := n.noteGap(at, offsetAt(commits[at.topic], at.partition), logStart); err != nil {
			return err
		}
		switch err := n.consumer.Seek(ctx, failed.TopicPartition, client.AtOffset(logStart)); {
		case err == nil:
			moved[failed.TopicPartition] = logStart
		case !errors.Is(err, client.ErrNotAssigned): // otherwise its new owner finds the gap
			return err
		}
	}
	n.dropFinished()
	return n.explainCommit(n.consumer.CommitOffsets(ctx, moved), nil)
}
