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
	"ringlog/internal/base/logend"
	"ringlog/internal/base/seek"
)

const pollRecordsMax = 10_000

// nativeConsume is `ringlog consume --protocol native`.
type nativeConsume struct {
	*consumeRun
	topics  []string
	cluster *client.Client
	// uncommitted reads regardless of open transactions.
	uncommitted *client.Client
	consumer    *client.Consumer
	// converted holds the records of the current poll.
	converted []kgo.Record
	// endsAskedAt is when confirmEnds last ran.
	endsAskedAt time.Time
	endAttempts int
}

func (c *consumeRun) runNative(ctx context.Context, topics []string, from, until seek.Position) (err error) {
	n := nativeConsume{consumeRun: c, topics: topics}
	flags := c.protocolFlags
	flags.logger = c.stallLogger()
	if n.cluster, err = c.app.dialNative(ctx, flags); err != nil {
		return err
	}
	defer n.cluster.Close()
	flags.isolation = readUncommitted
	if n.uncommitted, err = c.app.dialNative(ctx, flags); err != nil {
		return err
	}
	defer n.uncommitted.Close()
	c.spans, c.ends = map[topicPartition]*span{}, &n
	if until, err = c.awaitStart(ctx, from, until); err != nil {
		return err
	}
	for _, topic := range topics {
		if err := n.addTopic(ctx, topic, from, until); err != nil {
			return err
		}
	}
	if c.group == "" {
		c.dropFinished()
	}
	if c.finished() {
		return nil
	}
	if n.consumer, err = n.cluster.NewConsumer(ctx, n.config()); err != nil { // commits the start of a group
		return err
	}
	defer n.consumer.Close(context.WithoutCancel(ctx))
	stop := c.watchTopics(ctx, describeNatively(n.cluster), topics, nil)
	defer stop()
	stored, err := n.skipCommitted(ctx)
	if err == nil && c.finished() {
		return c.checkStartStored(stored, from)
	}
	for c.checkedAt = time.Now(); err == nil && !c.finished(); {
		if err = n.step(ctx); err == nil && !c.finished() {
			err = cmp.Or(ctx.Err(), c.checkDeleted(), n.confirmEnds(ctx), c.checkEnds(ctx, topics))
		}
	}
	if _, explained := errors.AsType[*failure](err); err != nil && !explained {
		return cmp.Or(ctx.Err(), err)
	}
	return err
}

func (n *nativeConsume) spansOf(ctx context.Context, topic string, from, until seek.Position) (map[int32]*span, error) {
	info, err := n.cluster.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	var partitions []int32
	for i := range int32(info.Partitions) {
		partitions = append(partitions, i)
	}
	unknownEnd := false
	return placeSpans(topic, partitions, n.partitions, from, until, n.isolation, func(_ []int32, p seek.Position, isolation string) (map[int32]int64, error) {
		if p.Kind == seek.End && unknownEnd {
			return nil, nil
		}
		if isolation == readCommitted {
			stable, err := n.cluster.StableOffsets(ctx, topic)
			return offsetsByPartition(stable), err
		}
		at := map[seek.Kind]client.Position{seek.Beginning: client.Earliest(), seek.End: client.Latest(), seek.Time: client.AtTime(p.At)}
		offsets, err := n.cluster.Offsets(ctx, topic, at[p.Kind])
		canReadWithoutEnd := isFixed(from) && (isFixed(until) || until.Kind == seek.End)
		if p.Kind == seek.End && errors.Is(err, client.ErrTimeout) && canReadWithoutEnd {
			if until.Kind == seek.End {
				n.incomplete = fmt.Errorf("topic %q may have more records: cannot confirm its end: %w", topic, err)
			}
			unknownEnd = true
			offsets, err = slices.Repeat([]int64{math.MaxInt64}, len(partitions)), nil
		}
		return offsetsByPartition(offsets), err
	})
}

func (n *nativeConsume) stable(ctx context.Context, topic string) map[int32]int64 {
	stable, _ := n.cluster.StableOffsets(ctx, topic) // the poll reports an outage
	return offsetsByPartition(stable)
}

// identify does nothing, because the native protocol does not describe the transactions of others.
func (n *nativeConsume) identify(context.Context, *logend.Blocker) {}

func (n *nativeConsume) describer() topicDescriber { return describeNatively(n.cluster) }

func (n *nativeConsume) walk(ctx context.Context, topic string, walks map[int32]logend.Walk) (map[int32]logend.Walked, error) {
	var stable map[int32]int64
	if n.isolation == readCommitted {
		stable = n.stable(ctx, topic)
	}
	return walkPartitions(ctx, walks, stable, func(partition int32) logend.Reader {
		return func(ctx context.Context, from int64, committed bool) (logend.Page, error) {
			cluster := n.uncommitted
			if committed {
				cluster = n.cluster
			}
			ctx, cancel := context.WithTimeout(ctx, n.app.timeout)
			defer cancel()
			return readPage(ctx, cluster, client.TopicPartition{Topic: topic, Partition: partition}, from)
		}
	})
}

// readPage polls until a consumer has advanced. A poll does not return for offsets without a record, so each is short.
func readPage(ctx context.Context, cluster *client.Client, at client.TopicPartition, from int64) (page logend.Page, err error) {
	consumer, err := cluster.NewConsumer(ctx, client.ConsumerConfig{MaxPollRecords: pollRecordsMax, Partitions: map[client.TopicPartition]client.Position{at: client.AtOffset(from)}})
	if err != nil {
		return page, err
	}
	defer consumer.Close(ctx)
	for page.Next <= from && ctx.Err() == nil {
		polling, cancel := context.WithTimeout(ctx, refusalPause)
		records, err := consumer.Poll(polling)
		cancel()
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return page, err
		}
		for _, r := range records {
			page.Add(r.Offset, r.Offset+1)
		}
		page.Next = consumer.Offsets()[at]
	}
	return page, ctx.Err()
}

func offsetsByPartition(offsets []int64) map[int32]int64 {
	indexed := map[int32]int64{}
	for i, offset := range offsets {
		indexed[int32(i)] = offset
	}
	return indexed
}

func (n *nativeConsume) config() client.ConsumerConfig {
	config := client.ConsumerConfig{Group: n.group, ManualCommit: true, ReuseRecords: true, MaxPollRecords: pollRecordsMax, Partitions: map[client.TopicPartition]client.Position{}}
	if n.pipe != nil && n.group != "" { // the pipe has its own timeout, and a slow reader may need long for one poll
		config.MaxPollInterval = math.MaxInt64
	}
	if n.group != "" || n.follows() && len(n.partitions) == 0 {
		config.Topics = n.topics
	}
	for at, span := range n.spans {
		config.Partitions[client.TopicPartition{Topic: at.topic, Partition: at.partition}] = client.AtOffset(span.next)
	}
	return config
}

// step prints and commits the records of one poll.
func (n *nativeConsume) step(ctx context.Context) error {
	polling, cancel := context.WithTimeout(ctx, idleCheck)
	defer cancel()
	polled, err := n.consumer.Poll(polling)
	idle := errors.Is(err, context.DeadlineExceeded)
	stalled := n.checkStall(idle)
	switch {
	case n.group != "" && errors.Is(err, client.ErrOffsetOutOfRange):
		return n.passGaps(ctx, err)
	case err != nil && !idle:
		return err
	}
	records := n.takeRecords(polled)
	if n.group == "" {
		_, err = n.deliver(ctx, records, nil)
		n.advanceSpans()
	} else {
		err = n.printAndCommit(ctx, records)
	}
	switch {
	case err != nil || n.finished():
		return err
	case idle:
		if err = n.idle(ctx); err == nil && !n.finished() {
			err = stalled
		}
	case len(records) == 0:
		_, err = n.skipCommitted(ctx)
	}
	return err
}

func (n *nativeConsume) warn(err error) error {
	_, err = fmt.Fprintf(n.app.errorOutput, "warning: %s\n", escapeControls(err.Error()))
	return err
}

// takeRecords returns the records that lie within their spans. They are valid until the next call.
func (n *nativeConsume) takeRecords(polled []client.Record) []*kgo.Record {
	if len(n.converted) < len(polled) {
		n.converted = make([]kgo.Record, len(polled))
	}
	records := make([]*kgo.Record, 0, len(polled))
	for i, r := range polled {
		at := topicPartition{r.Topic, r.Partition}
		if span := n.spanOf(at); span != nil && n.includes(at, span, r.Offset, r.Timestamp) {
			records = append(records, toKafkaRecord(r, &n.converted[i]))
		}
	}
	return records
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
	for _, topic := range n.topics {
		_, err := n.cluster.Offsets(ctx, topic, client.Latest())
		if errors.Is(err, client.ErrTimeout) && !n.hasEnd {
			// The client retries a rejected login, because an application's credentials can change. A command's cannot.
			if dialErr := n.app.checkNative(ctx, n.protocolFlags); errors.Is(dialErr, client.ErrAuthentication) {
				return dialErr
			}
			return n.warn(err)
		} else if err != nil {
			return cmp.Or(n.incomplete, err)
		}
	}
	_, err := n.skipCommitted(ctx)
	return err
}
