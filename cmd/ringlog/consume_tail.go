package main

// Over the Kafka protocol, a span ends when a record or marker at its last offset arrives. There may be none: compaction
// can remove the last records, and an aborted transaction can have its marker after the start of an open one. The client
// skips such offsets without a sign, so an idle run fetches the rest of its spans itself to see whether they are empty.

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const tailFetchBytes = 64 << 10

// dropEmptyTails finishes the spans that have no record left. It stops at the first other one, which the run must wait for
// anyway. It ignores errors, because the poll reports them.
func (c *consumeRun) dropEmptyTails(ctx context.Context) {
	ctx, cancel := context.WithDeadline(ctx, c.quietSince.Add(c.app.timeout))
	defer cancel()
	for at, span := range c.spans {
		if span.end > span.logEnd || !c.hasEmptyTail(ctx, at, *span) {
			return
		}
		c.finishSpan(at)
	}
}

func (c *consumeRun) hasEmptyTail(ctx context.Context, at topicPartition, rest span) bool {
	topics, err := kadm.NewClient(c.client).ListTopicsWithInternal(ctx, at.topic)
	partition, exists := topics[at.topic].Partitions[at.partition]
	if err != nil || !exists || partition.Err != nil {
		return false
	}
	options := kgo.ProcessFetchPartitionOpts{Topic: at.topic, Partition: at.partition, Offset: rest.next, IsolationLevel: c.isolationLevel(), KeepControlRecords: true}
	for options.Offset < rest.end {
		records, next, err := fetchOnce(ctx, c.client.Broker(int(partition.Leader)), topics[at.topic].ID, options, tailFetchBytes)
		if err != nil || next <= options.Offset {
			return false
		}
		if len(records) > 0 {
			return records[0].Offset >= rest.end
		}
		options.Offset = next
	}
	return true
}
