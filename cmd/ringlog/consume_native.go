package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/internal/base/seek"
)

// nativeIdleCheck is how long consume waits for records before it checks on the cluster and the group.
const nativeIdleCheck = time.Second

// nativeConsume is `ringlog consume --protocol native`.
type nativeConsume struct {
	*consumeRun
	topics   []string
	cluster  *client.Client
	consumer *client.Consumer
	// endsAskedAt is when confirmEnds last ran.
	endsAskedAt time.Time
	endAttempts int
}

func (c *consumeRun) runNative(ctx context.Context, topics []string, from, until seek.Position) (err error) {
	n := nativeConsume{consumeRun: c, topics: topics}
	if n.cluster, err = c.app.dialNative(ctx, c.protocolFlags); err != nil {
		return err
	}
	defer n.cluster.Close()
	c.spans = map[topicPartition]*span{}
	for _, topic := range topics {
		if err := n.addSpans(ctx, topic, from, until); err != nil {
			return err
		}
	}
	if err := n.checkProgress(ctx); err != nil || c.finished() {
		return err
	}
	if n.consumer, err = n.cluster.NewConsumer(ctx, n.config()); err != nil {
		return err
	}
	defer n.consumer.Close(context.WithoutCancel(ctx))
	for err == nil && ctx.Err() == nil && !c.finished() {
		if err = n.step(ctx); err == nil && !c.finished() {
			err = n.confirmEnds(ctx)
		}
	}
	if ctx.Err() != nil && !c.hasEnd {
		return nil
	}
	return cmp.Or(err, ctx.Err())
}

func (n *nativeConsume) addSpans(ctx context.Context, topic string, from, until seek.Position) error {
	info, err := n.cluster.DescribeTopic(ctx, topic)
	if err != nil {
		return err
	}
	var partitions []int32
	for i := range int32(info.Partitions) {
		partitions = append(partitions, i)
	}
	spans, err := placeSpans(topic, partitions, n.partitions, from, until, func(_ []int32, p seek.Position) (map[int32]int64, error) {
		at := map[seek.Kind]client.Position{seek.Beginning: client.Earliest(), seek.End: client.Latest(), seek.Time: client.AtTime(p.At)}
		offsets, err := n.cluster.Offsets(ctx, topic, at[p.Kind])
		canReadWithoutEnd := isFixed(from) && (isFixed(until) || until.Kind == seek.End)
		if p.Kind == seek.End && errors.Is(err, client.ErrTimeout) && canReadWithoutEnd {
			if until.Kind == seek.End {
				n.incomplete = fmt.Errorf("topic %q may have more records: cannot confirm its end: %w", topic, err)
			}
			offsets, err = slices.Repeat([]int64{math.MaxInt64}, len(partitions)), nil
		}
		byPartition := map[int32]int64{}
		for i, offset := range offsets {
			byPartition[int32(i)] = offset
		}
		return byPartition, err
	})
	for partition, span := range spans {
		n.spans[topicPartition{topic, partition}] = span
	}
	return err
}

func (n *nativeConsume) config() client.ConsumerConfig {
	config := client.ConsumerConfig{Group: n.group, ManualCommit: true, MaxPollRecords: 10_000, Partitions: map[client.TopicPartition]client.Position{}}
	if n.group != "" || n.until == "" && len(n.partitions) == 0 {
		config.Topics = n.topics
	}
	for at, span := range n.spans {
		config.Partitions[client.TopicPartition{Topic: at.topic, Partition: at.partition}] = client.AtOffset(span.next)
	}
	return config
}

// step prints and commits the records of one poll.
func (n *nativeConsume) step(ctx context.Context) error {
	polling, cancel := context.WithTimeout(ctx, nativeIdleCheck)
	defer cancel()
	records, err := n.consumer.Poll(polling)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return n.idle(ctx)
	case n.group != "" && errors.Is(err, client.ErrOffsetOutOfRange):
		return n.warn(err)
	case err != nil:
		return err
	}
	printed, err := n.printRecords(ctx, records)
	if err != nil {
		return fmt.Errorf("writing records: %w", err)
	}
	if n.group == "" {
		return nil
	}
	if err = n.consumer.CommitOffsets(context.WithoutCancel(ctx), printed); err != nil {
		if err = fmt.Errorf("commit failed, so records may be delivered again: %w", err); !n.finished() {
			return n.warn(err)
		}
	} else if len(printed) == 0 {
		return n.checkProgress(ctx)
	}
	return err
}

func (n *nativeConsume) warn(err error) error {
	_, err = fmt.Fprintf(n.app.errorOutput, "warning: %s\n", escapeControls(err.Error()))
	return err
}

// printRecords returns, per partition, the offset after the last record that it printed or that a filter hid.
func (n *nativeConsume) printRecords(ctx context.Context, records []client.Record) (map[client.TopicPartition]int64, error) {
	printed := map[client.TopicPartition]int64{}
	var out kgo.Record
	for _, r := range records {
		at := topicPartition{r.Topic, r.Partition}
		if n.until == "" && n.spans[at] == nil { // a new partition
			n.spans[at] = &span{end: math.MaxInt64}
		}
		if span := n.spans[at]; span == nil || r.Offset >= span.end || n.finished() {
			continue
		}
		if err := n.emit(ctx, toKafkaRecord(r, &out)); err != nil {
			return nil, err
		}
		if n.halted != nil {
			break
		}
		printed[client.TopicPartition{Topic: r.Topic, Partition: r.Partition}] = r.Offset + 1
	}
	n.advanceSpans()
	return printed, n.output.Flush()
}

// toKafkaRecord fills and returns out, whose memory it reuses.
func toKafkaRecord(r client.Record, out *kgo.Record) *kgo.Record {
	*out = kgo.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value, Timestamp: r.Timestamp, Headers: out.Headers[:0]}
	if r.AppendTime {
		out.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{TimestampType: 1})
	}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
	}
	return out
}

// advanceSpans follows the consumer's position, which also passes offsets that hold no record.
func (n *nativeConsume) advanceSpans() {
	for at, offset := range n.consumer.Offsets() {
		if span := n.spans[topicPartition{at.Topic, at.Partition}]; span != nil {
			span.next = offset
		}
	}
	n.dropFinished()
}

// idle gives up on an unavailable cluster if the command has an end, and otherwise warns.
func (n *nativeConsume) idle(ctx context.Context) error {
	n.advanceSpans()
	for _, topic := range n.topics {
		_, err := n.cluster.Offsets(ctx, topic, client.Latest())
		if errors.Is(err, client.ErrTimeout) && !n.hasEnd {
			return n.warn(err)
		} else if err != nil {
			return cmp.Or(n.incomplete, err)
		}
	}
	return n.checkProgress(ctx)
}

// checkProgress drops the spans that are complete, including those that other group members have read.
func (n *nativeConsume) checkProgress(ctx context.Context) error {
	defer n.dropFinished()
	if n.group == "" || n.until == "" {
		return nil
	}
	for _, topic := range n.topics {
		offsets, err := n.cluster.CommittedOffsets(ctx, n.group, topic)
		if err != nil {
			return err
		}
		for partition, offset := range offsets {
			if span := n.spans[topicPartition{topic, int32(partition)}]; span != nil && offset >= 0 {
				span.next = max(offset, span.logStart)
			}
		}
	}
	return nil
}
