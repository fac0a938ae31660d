package main

import (
	"bufio"
	"cmp"
	"context"
	"maps"
	"time"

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
	endState
	output *bufio.Writer
	// For a group or queue, pipe is set if the output is one, and sync if it is a file.
	pipe    *outputPipe
	sync    func() error
	write   func(*kgo.Record) error
	spans   map[topicPartition]*span // what remains to be printed
	printed int64
	// deleted receives the topics that watchTopics finds deleted.
	deleted chan string
	// missed counts the offsets that were deleted before the group read them.
	missed int64
	// trial is set while a queue locks one job at a time, and doubt once it has left a printed job unconfirmed.
	trial bool
	doubt error
	// runner is set with --exec.
	runner           *jobRunner
	warnedOfAttempts bool
	// incomplete is set if a span depends on an unconfirmed end.
	incomplete error
}

// run prints the records of topics between two positions.
func (c *consumeRun) run(ctx context.Context, topics []string, from, until seek.Position) (err error) {
	c.client, err = c.app.connect(ctx, c.fetchOptions()...)
	if err != nil {
		return err
	}
	defer c.client.Close()
	c.spans, c.ends = make(map[topicPartition]*span), kafkaEnds{c}
	if until, err = c.awaitStart(ctx, from, until); err != nil {
		return err
	}
	for _, topic := range topics {
		if err := c.addTopic(ctx, topic, from, until); err != nil {
			return err
		}
	}
	onFound := map[string]func(topicState){}
	if c.group == "" {
		c.dropFinished()
		starts := c.starts()
		c.client.AddConsumePartitions(starts)
		if c.follows() && len(c.partitions) == 0 {
			for topic, partitions := range starts {
				onFound[topic] = partitionAdder(c.client, topic, len(partitions))
			}
		}
	}
	stop := c.watchTopics(ctx, describeOverKafka(c.client), topics, onFound)
	defer stop()
	if c.group != "" {
		return c.runGroup(ctx, topics, from)
	}
	return c.printAll(ctx, topics)
}

// fetchOptions are those of the client that printAll polls, with or without a group.
func (c *consumeRun) fetchOptions() []kgo.Opt {
	return []kgo.Opt{kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchIsolationLevel(c.isolationLevel()), kgo.KeepControlRecords(),
		kgo.KeepRetryableFetchErrors(), kgo.RetryBackoffFn(c.backoff), kgo.WithHooks(c.stallHook())}
}

func (c *consumeRun) isolationLevel() kgo.IsolationLevel {
	if c.isolation == readCommitted {
		return kgo.ReadCommitted()
	}
	return kgo.ReadUncommitted()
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

// stopped reports whether no further record may be printed.
func (c *consumeRun) stopped() bool {
	return c.count > 0 && c.printed == c.count || c.halted != nil
}

func (c *consumeRun) finished() bool {
	return len(c.spans) == 0 || c.stopped() || c.missed > 0 && !c.hasEnd
}

// printAll polls and prints until it is finished or ctx ends.
func (c *consumeRun) printAll(ctx context.Context, topics []string) error {
	for c.checkedAt = time.Now(); !c.finished(); {
		if err := c.checkEnds(ctx, topics); err != nil || c.finished() {
			return err
		}
		recordsMax := 0
		if c.pipe != nil { // a rebalance waits for the whole poll
			recordsMax = c.pipe.window
		}
		fetches, idle, err := c.poll(ctx, recordsMax)
		if err = cmp.Or(ctx.Err(), err, c.checkDeleted()); err != nil {
			return err
		}
		if idle {
			c.dropEmptyTails(ctx)
			continue
		}
		c.addNewPartitions(fetches)
		if c.group != "" {
			err = c.printAndCommit(ctx, fetches)
		} else {
			_, err = c.deliver(ctx, c.takeRecords(fetches), nil)
		}
		if err == nil && !c.finished() {
			err = c.judge(ctx, fetches, c.spans, c.group != "")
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
		if p.Partition >= 0 {
			c.spanOf(topicPartition{p.Topic, p.Partition})
		}
	})
}

// takeRecords returns the records that lie within their spans, and advances the spans.
func (c *consumeRun) takeRecords(fetches kgo.Fetches) []*kgo.Record {
	records := make([]*kgo.Record, 0, fetches.NumRecords())
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		at := topicPartition{p.Topic, p.Partition}
		span := c.spans[at]
		if span == nil {
			return // finished already; the client had fetched ahead
		}
		for _, record := range p.Records {
			if c.includes(at, span, record.Offset, record.Timestamp) {
				records = append(records, record)
			}
			span.next = record.Offset + 1
			if span.next >= span.end {
				c.finishSpan(at)
				return
			}
		}
	})
	return records
}

func (c *consumeRun) finishSpan(at topicPartition) {
	delete(c.spans, at)
	c.client.PauseFetchPartitions(map[string][]int32{at.topic: {at.partition}})
}
