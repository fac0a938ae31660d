package broker

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/group"
	"ringlog/lag"
	"ringlog/meta"
)

// queueLookTimeout bounds the description of one queue, whose leaders may be down.
const queueLookTimeout = 2 * time.Second

// Queues returns the queues that this broker coordinates, by id, as of the last lag round. They must not be modified.
func (b *Broker) Queues() []*Queue {
	b.lag.mu.Lock()
	defer b.lag.mu.Unlock()
	return b.lag.queues
}

// lookAtQueues monitors each share group like a consumer group that has committed its oldest unfinished offset.
// It covers up to lagOffsetsMax partitions, and adds to the counts of plan.
func (w *lagWatch) lookAtQueues(ctx context.Context, plan *lagPlan) {
	b := w.broker
	var queues []*Queue
	watched := 0
	for _, listed := range w.listQueues(ctx) {
		if watched >= lagOffsetsMax {
			if plan.leftOut++; listed.State != group.StateEmpty {
				plan.needs.queuePartitions++
			}
			continue
		}
		w.look.pause(ctx)
		describing, cancel := context.WithTimeout(ctx, queueLookTimeout)
		q, err := b.DescribeQueue(describing, listed.GroupID)
		cancel()
		if topic, ok := b.Image().Topic(meta.OffsetsTopic); ok && err == nil {
			queues, watched = append(queues, q), watched+max(len(q.Partitions), 1)
			look := w.look.queue(ctx, q)
			if q.Members == 0 {
				look.UsedAt = w.queuesUsed[q.GroupID]
			} else {
				plan.needs.queuePartitions = min(watched, lagOffsetsMax) // the last queue may exceed the bound
				plan.needs.series += max(len(look.Topics), 1)
			}
			w.take(int32(node.GroupPartition(q.GroupID, len(topic.Partitions))), look)
		}
	}
	slices.SortFunc(queues, func(a, b *Queue) int { return strings.Compare(a.GroupID, b.GroupID) })
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queues = queues
}

// listQueues returns the queues with members first, and then the most recently used.
func (w *lagWatch) listQueues(ctx context.Context) (queues []group.ListedGroup) {
	pages, _ := AskAllGroups[*group.Listed](ctx, w.broker, func() any { return &group.List{Types: []string{group.TypeShare}} })
	now, used := w.now(), map[string]time.Time{}
	for _, page := range pages {
		for _, q := range page.Groups {
			queues, used[q.GroupID] = append(queues, q), now
			if at, known := w.queuesUsed[q.GroupID]; known && q.State == group.StateEmpty {
				used[q.GroupID] = at
			}
		}
	}
	w.queuesUsed = used
	slices.SortStableFunc(queues, func(a, b group.ListedGroup) int {
		return cmp.Or(trueFirst(a.State != group.StateEmpty, b.State != group.StateEmpty), used[b.GroupID].Compare(used[a.GroupID]))
	})
	return queues
}

func (l *lagLook) queue(ctx context.Context, q *Queue) *lag.GroupLook {
	g := group.GroupPositions{GroupID: q.GroupID}
	finished := map[SharePartition]int64{}
	for _, p := range q.Partitions {
		if p.Start < 0 {
			continue
		}
		if len(g.Topics) == 0 || g.Topics[len(g.Topics)-1].Topic != p.Topic {
			g.Topics = append(g.Topics, group.TopicPositions{Topic: p.Topic, ID: p.TopicID})
		}
		topic := &g.Topics[len(g.Topics)-1]
		topic.Partitions = append(topic.Partitions, group.Position{Partition: p.Partition, Offset: p.Start})
		finished[SharePartition{p.TopicID, p.Partition}] = p.Finished()
	}
	look := l.group(ctx, &g, false)
	look.Activity.Members = q.Members // set late: a queue's partitions without a start are not unobserved
	for _, topic := range look.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			p.Finished = finished[SharePartition{topic.ID, p.Partition}]
		}
	}
	return look
}
