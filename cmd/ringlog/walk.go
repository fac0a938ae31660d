package main

// Positions such as -10 and +1 count records. This file reads them for package logend over the Kafka protocol.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"ringlog/group/offsetreset"
	"ringlog/internal/base/logend"
	"ringlog/internal/base/seek"
)

// walksAtOnce bounds the partitions that are read concurrently.
const walksAtOnce = 8

// walkPartitions counts committed records below the stable offsets, and all records in a partition without one.
func walkPartitions(ctx context.Context, walks map[int32]logend.Walk, stable map[int32]int64, reader func(partition int32) logend.Reader) (map[int32]logend.Walked, error) {
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(walksAtOnce)
	walked := map[int32]logend.Walked{}
	for partition, walk := range walks {
		group.Go(func() error {
			result := walk.Do(ctx, reader(partition), stable[partition], len(walks))
			mu.Lock()
			defer mu.Unlock()
			walked[partition] = result
			return ctx.Err()
		})
	}
	return walked, group.Wait()
}

func kafkaWalker(client *kgo.Client, isolation string) offsetreset.Walker {
	return func(ctx context.Context, topic string, walks map[int32]logend.Walk) (map[int32]logend.Walked, error) {
		admin := kadm.NewClient(client)
		topics, err := admin.ListTopicsWithInternal(ctx, topic)
		if err = cmp.Or(err, topics[topic].Err); err != nil {
			return nil, fmt.Errorf("describing topic %q: %w", topic, err)
		}
		var stable map[int32]int64
		if isolation == readCommitted {
			stable = stableOffsets(ctx, client, topic)
		}
		return walkPartitions(ctx, walks, stable, func(partition int32) logend.Reader {
			return func(ctx context.Context, from int64, committed bool) (page logend.Page, err error) {
				options := kgo.ProcessFetchPartitionOpts{Topic: topic, Partition: partition, Offset: from}
				if committed {
					options.IsolationLevel = kgo.ReadCommitted()
				}
				var records []*kgo.Record
				leader := client.Broker(int(topics[topic].Partitions[partition].Leader))
				records, page.Next, err = fetchOnce(ctx, leader, topics[topic].ID, options, logend.PageBytes)
				for _, r := range records {
					page.Add(r.Offset, r.Offset+1)
				}
				return page, err
			}
		})
	}
}

// countBack resolves the positions of kind seek.Last in spans, by counting records back from the offset that end returns.
func (app *application) countBack(ctx context.Context, walk offsetreset.Walker, topic string, spans map[int32]*span, from, until seek.Position, end func(*span) int64) error {
	for i, p := range []seek.Position{from, until} {
		if p.Kind != seek.Last {
			continue
		}
		walks := map[int32]logend.Walk{}
		for partition, s := range spans {
			walks[partition] = logend.Walk{From: max(end(s), s.logStart), Bound: s.logStart, Records: p.Number}
		}
		walked, err := walk(ctx, topic, walks)
		if err != nil {
			return err
		}
		var estimated []int32
		for partition, result := range walked {
			if i == 0 {
				spans[partition].next = result.Offset
			} else {
				spans[partition].end = result.Offset
			}
			if result.Estimated && result.Offset > spans[partition].logStart {
				estimated = append(estimated, partition)
			}
		}
		if len(estimated) > 0 {
			slices.Sort(estimated)
			fmt.Fprintf(app.errorOutput, "note: -%d in topic %s, partition %s: %s\n", p.Number, topic, joinNumbers(estimated), estimatedNote)
		}
	}
	return nil
}

const estimatedNote = "not all records could be counted, so some offsets stand in for them"
