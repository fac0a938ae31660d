// Package traffic observes a running cluster through the Kafka protocol: its
// workload, for sizing, and the skew of a topic. It joins no group and writes nothing.
//
// This package is implementation, and can change in any release.
package traffic

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/bulk"
	"ringlog/internal/base/reqtimeout"
)

// Observer watches topics for Window. Client must not be consuming.
type Observer struct {
	Client *kgo.Client
	Window time.Duration
	// skipDeleted leaves out the topics that are deleted during the observation.
	skipDeleted bool
}

// span is a range of offsets in a partition.
type span struct {
	topic      string
	partition  int32
	start, end int64
}

func (s span) records() int64 { return max(0, s.end-s.start) }

// spans returns the offsets written during the window, or all retained ones if
// the window is zero.
func (o Observer) spans(ctx context.Context, topics ...string) (spans []span, total int64, err error) {
	admin := kadm.NewClient(o.Client)
	list := admin.ListEndOffsets
	if o.Window == 0 {
		list = admin.ListStartOffsets
	}
	elapsed := time.After(o.Window)
	before, err := list(ctx, topics...)
	if err := o.check(before, err); err != nil {
		return nil, 0, fmt.Errorf("listing offsets: %w", err)
	}
	select {
	case <-elapsed:
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	after, err := admin.ListEndOffsets(ctx, topics...)
	if err := o.check(after, err); err != nil {
		return nil, 0, fmt.Errorf("listing offsets: %w", err)
	}
	after.Each(func(end kadm.ListedOffset) {
		s := span{end.Topic, end.Partition, before[end.Topic][end.Partition].Offset, end.Offset}
		spans, total = append(spans, s), total+s.records()
	})
	return spans, total, nil
}

// check returns the first error of a listing. With skipDeleted, it first removes the deleted topics.
func (o Observer) check(listed kadm.ListedOffsets, err error) error {
	if o.skipDeleted {
		err = bulk.UnlessDeleted(err)
		for _, partitions := range listed {
			maps.DeleteFunc(partitions, func(_ int32, offset kadm.ListedOffset) bool { return bulk.IsDeleted(offset.Err) })
		}
	}
	return cmp.Or(err, listed.Error())
}

// read visits the records of spans of one topic. If the last offsets hold no record, as after compaction, it ends after
// half of the client's timeout.
func (o Observer) read(ctx context.Context, topic string, spans []span, visit func(*kgo.Record)) error {
	starts, ends := map[int32]kgo.Offset{}, map[int32]int64{}
	for _, s := range spans {
		if s.records() > 0 {
			starts[s.partition], ends[s.partition] = kgo.NewOffset().At(s.start), s.end
		}
	}
	o.Client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: starts})
	for len(ends) > 0 {
		idle, cancel := context.WithTimeout(ctx, reqtimeout.Of(o.Client)/2)
		fetches := o.Client.PollFetches(idle)
		expired := idle.Err() != nil
		cancel()
		if expired {
			return ctx.Err()
		}
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("sampling records: %w", err)
		}
		for r := range fetches.RecordsAll() {
			end, open := ends[r.Partition]
			if r.Offset < end && !r.Attrs.IsControl() {
				visit(r)
			}
			if open && r.Offset >= end-1 {
				delete(ends, r.Partition)
				o.Client.PauseFetchPartitions(map[string][]int32{topic: {r.Partition}})
			}
		}
	}
	return nil
}
