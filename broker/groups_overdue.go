package broker

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/group"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// Coordinators keep offsets beyond their retention (see group/overdue.go). This file supplies what a single coordinator
// cannot know: where the logs start, and which of all groups on this broker are the oldest.

// overduePause is the least time between two walks over all groups.
const overduePause = time.Second

// overdueGroup is a group with its partition of the offsets topic.
type overdueGroup struct {
	group.OverdueGroup
	coordinator int32
}

// manageOverdue runs until the broker is closed.
func (g *groups) manageOverdue() {
	b := g.broker
	interval := func() time.Duration {
		millis := node.ConfigInteger(b.Defaults(), "offsets.retention.check.interval.ms")
		return time.Duration(min(millis, time.Hour.Milliseconds())) * time.Millisecond
	}
	check := time.NewTimer(interval())
	defer check.Stop()
	for {
		select {
		case <-b.closing.Done():
			return
		case <-check.C:
			g.publishLogRanges(b.closing)
			check.Reset(interval())
		case <-g.overfull:
		}
		g.reclaim(b.closing)
		pacing.Sleep(b.closing, overduePause)
	}
}

// listOverdue skips the coordinators that are loading or have moved.
func (g *groups) listOverdue(ctx context.Context, visit func(coordinator int32, page *group.OverduePage)) {
	topic, ok := g.broker.Image().Topic(meta.OffsetsTopic)
	if !ok || g.runtime.Metrics().ReclaimableBytes.Load() == 0 {
		return
	}
	for i := range topic.Partitions {
		p := &topic.Partitions[i]
		for from, more := "", p.Leader == g.broker.options.NodeID; more; {
			page, err := AwaitGroup[*group.OverduePage](ctx, g.ask(p.ID, &group.ListOverdue{From: from}))
			if err != nil {
				break
			}
			visit(p.ID, page)
			from, more = page.Next, page.More
		}
	}
}

func (g *groups) publishLogRanges(ctx context.Context) {
	partitions := map[group.TopicPartition]bool{}
	g.listOverdue(ctx, func(_ int32, page *group.OverduePage) { maps.Copy(partitions, page.Partitions) })
	g.runtime.Notify(&group.LogRanges{Ranges: g.broker.lag.LogRanges(ctx, maps.Keys(partitions))})
}

// reclaim drops the least recently used overdue offsets if the groups exceed ringlog.groups.bytes.
func (g *groups) reclaim(ctx context.Context) {
	b, held := g.broker, &g.runtime.Metrics().HeldBytes
	limit := b.options.GroupsBytesMax
	if _, mayExpire := b.ExpiryTime(); !mayExpire || limit == 0 || held.Load() <= limit {
		return
	}
	var all []overdueGroup
	g.listOverdue(ctx, func(coordinator int32, page *group.OverduePage) {
		for _, listed := range page.Groups {
			all = append(all, overdueGroup{listed, coordinator})
		}
	})
	slices.SortFunc(all, func(x, y overdueGroup) int { return cmp.Compare(x.UsedMillis, y.UsedMillis) })
	chosen, count := map[int32][]string{}, 0
	for excess := held.Load() - group.OverdueTargetBytes(limit); excess > 0 && count < len(all); count++ {
		oldest := &all[count]
		chosen[oldest.coordinator] = append(chosen[oldest.coordinator], oldest.GroupID)
		excess -= oldest.Bytes
	}
	removed := 0
	for coordinator, ids := range chosen {
		for len(ids) > 0 {
			dropped, err := AwaitGroup[*group.OverdueDropped](ctx, g.ask(coordinator, &group.DropOverdue{GroupIDs: ids}))
			if err != nil {
				break // the next coordinator loads them, and reports if they are too many
			}
			ids = ids[dropped.Handled:]
			removed += dropped.Handled
		}
	}
	if removed > 0 {
		b.log.Info("removed unused offsets to stay within ringlog.groups.bytes",
			"groups", removed, "last_used", time.UnixMilli(all[count-1].UsedMillis).UTC().Format(time.RFC3339))
	}
}
