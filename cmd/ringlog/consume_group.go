package main

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// groupOptions make a client join the group. Partitions without a committed offset start at the
// beginning of their span.
func (c *consumeRun) groupOptions(topics []string) []kgo.Opt {
	starts := c.starts()
	return []kgo.Opt{
		kgo.ConsumerGroup(c.group), kgo.ConsumeTopics(topics...), kgo.KeepControlRecords(), kgo.KeepRetryableFetchErrors(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		c.isolationOption(), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		// Offer every standard assignor, to be able to join a group of any other client.
		kgo.Balancers(kgo.RangeBalancer(), kgo.RoundRobinBalancer(), kgo.StickyBalancer(), kgo.CooperativeStickyBalancer()),
		kgo.AdjustFetchOffsetsFn(func(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			for topic, partitions := range offsets {
				for partition, offset := range partitions {
					if start, known := starts[topic][partition]; known && offset.EpochOffset().Offset < 0 {
						partitions[partition] = start
					}
				}
			}
			return offsets, nil
		}),
	}
}

// skipCommitted moves the spans to the group's offsets, which other members advance too.
func (c *consumeRun) skipCommitted(ctx context.Context) error {
	commits, err := fetchCommits(ctx, kadm.NewClient(c.client), c.group)
	for at, span := range c.spans {
		if commit, ok := commits.Lookup(at.topic, at.partition); ok && commit.At >= 0 {
			span.next = max(commit.At, span.logStart)
		}
	}
	c.dropFinished()
	return err
}

// commit commits records that have been written to the output, even after an interrupt.
func (c *consumeRun) commit(ctx context.Context, records []*kgo.Record) error {
	defer c.client.AllowRebalance()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.app.timeout)
	defer cancel()
	if len(records) == 0 {
		if c.until == "" {
			return nil
		}
		return c.skipCommitted(ctx)
	}
	err := c.client.CommitRecords(ctx, records...)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("committing offsets of group %q failed, so records may be delivered again: %w", c.group, err)
	if c.finished() {
		return err
	}
	fmt.Fprintf(c.app.errorOutput, "warning: %v\n", err)
	return nil
}
