package main

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"math"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/seek"
)

type topicPartition struct {
	topic     string
	partition int32
}

// consumeRun is one run of `ringlog consume`.
type consumeRun struct {
	consumeFlags
	poller
	searchState
	output  *bufio.Writer
	write   func(*kgo.Record) error
	spans   map[topicPartition]*span // what remains to be printed
	printed int64
	// incomplete is set if a span depends on an unconfirmed end.
	incomplete error
}

// run prints the records of topics between two positions.
func (c *consumeRun) run(ctx context.Context, topics []string, from, until seek.Position) (err error) {
	c.client, err = c.app.connect(ctx, kgo.ConsumeResetOffset(kgo.NoResetOffset()), c.isolationOption(), kgo.KeepControlRecords(), kgo.KeepRetryableFetchErrors())
	if err != nil {
		return err
	}
	defer c.client.Close()
	c.spans = make(map[topicPartition]*span)
	for _, topic := range topics {
		spans, err := c.readableSpans(ctx, topic, from, until)
		if err != nil {
			return err
		}
		for partition, span := range spans {
			c.spans[topicPartition{topic, partition}] = span
		}
	}
	if c.group != "" {
		c.app.awaitCoordinators(ctx, kadm.NewClient(c.client), c.group)
		if err := c.skipCommitted(ctx); err != nil || c.finished() {
			return err
		}
		if c.client, err = c.app.connect(ctx, c.groupOptions(topics)...); err != nil {
			return err
		}
		defer c.client.CloseAllowingRebalance()
		return c.printAll(ctx)
	}
	c.dropFinished()
	c.client.AddConsumePartitions(c.starts())
	if c.until == "" && len(c.partitions) == 0 {
		following, stop := context.WithCancel(ctx)
		defer stop()
		for topic, partitions := range c.starts() {
			go c.follow(following, topic, len(partitions))
		}
	}
	return c.printAll(ctx)
}

func (c *consumeRun) isolationOption() kgo.Opt {
	if c.isolation == readCommitted {
		return kgo.FetchIsolationLevel(kgo.ReadCommitted())
	}
	return kgo.FetchIsolationLevel(kgo.ReadUncommitted())
}

func (c *consumeRun) starts() map[string]map[int32]kgo.Offset {
	var starts kadm.Offsets
	for at, span := range c.spans {
		starts.AddOffset(at.topic, at.partition, span.next, -1)
	}
	return starts.KOffsets()
}

func (c *consumeRun) dropFinished() {
	maps.DeleteFunc(c.spans, func(_ topicPartition, s *span) bool { return s.next >= s.end })
}

func (c *consumeRun) finished() bool {
	return len(c.spans) == 0 || c.count > 0 && c.printed == c.count || c.halted != nil
}

// printAll polls and prints until it is finished or ctx ends.
func (c *consumeRun) printAll(ctx context.Context) error {
	for !c.finished() {
		fetches, err := c.poll(ctx)
		switch {
		case ctx.Err() != nil && c.hasEnd:
			return ctx.Err() // a script must not mistake the output for complete
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		}
		c.addNewPartitions(fetches)
		consumed, err := c.print(ctx, fetches)
		if err != nil {
			return fmt.Errorf("writing records: %w", err)
		}
		if c.group != "" {
			err = c.commit(ctx, consumed)
		}
		if err == nil && !c.finished() {
			err = c.judge(ctx, fetches, c.spans)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addNewPartitions adds spans for partitions that were created while following a topic.
func (c *consumeRun) addNewPartitions(fetches kgo.Fetches) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if at := (topicPartition{p.Topic, p.Partition}); c.until == "" && c.spans[at] == nil {
			c.spans[at] = &span{end: math.MaxInt64}
		}
	})
}

// print writes and flushes the records that lie within their spans, and returns them with those that a filter hid.
func (c *consumeRun) print(ctx context.Context, fetches kgo.Fetches) (consumed []*kgo.Record, err error) {
	for record := range fetches.RecordsAll() {
		if c.finished() {
			break
		}
		at := topicPartition{record.Topic, record.Partition}
		span := c.spans[at]
		if span == nil {
			continue // finished already; the client had fetched ahead
		}
		if record.Offset < span.end {
			if !record.Attrs.IsControl() {
				if err := c.emit(ctx, record); err != nil {
					return nil, err
				}
			}
			if c.halted != nil {
				break
			}
			consumed = append(consumed, record)
		}
		if span.next = record.Offset + 1; span.next >= span.end {
			delete(c.spans, at)
			c.client.PauseFetchPartitions(map[string][]int32{at.topic: {at.partition}})
		}
	}
	return consumed, c.output.Flush()
}
