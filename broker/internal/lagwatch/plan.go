package lagwatch

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/queue"
	"ringlog/group"
	"ringlog/group/census"
	"ringlog/group/lag"
	"ringlog/group/queuetag"
	"ringlog/meta"
)

// lagPlan says which groups a round monitors. Groups with members get room first, then the most recently used ones: those
// of consumers with manual assignment, and of applications that have just stopped.
type lagPlan struct {
	// pages has the groups with members first.
	pages []lagPage
	// usedMillis has census.Usage.UsedMillis of the chosen groups without members.
	usedMillis map[string]int64
	// leftOut counts the offsets without room.
	leftOut int
	needs   Needs
}

// Needs is the room that the groups with members need.
type Needs struct{ Offsets, Uncommitted, QueuePartitions, Series int }

// lagPage is one request to a coordinator.
type lagPage struct {
	coordinator int32
	hasMembers  bool
	groups      []string
	offsets     int
}

type lagCandidate struct {
	census.Usage
	coordinator int32
}

// weight also bounds the groups that have no offsets.
func (c *lagCandidate) weight() int { return max(c.Offsets, 1) }

// census returns the groups that this broker coordinates. It is not complete while a coordinator is loading.
func (w *Watch) census(ctx context.Context, topic *meta.Topic) (all []lagCandidate, complete bool) {
	complete = true
	for i := range topic.Partitions {
		for from, more := "", topic.Partitions[i].Leader == w.NodeID; more; {
			page, err := w.host.ListGroups(ctx, int32(i), &census.List{From: from})
			if err != nil {
				complete = false
				break
			}
			from, more = page.Next, page.More
			for _, usage := range page.Groups {
				if usage.HasMembers || !isRedrivePosition(w.Image(), usage.GroupID) {
					all = append(all, lagCandidate{usage, int32(i)})
				}
			}
		}
	}
	return all, complete
}

func isRedrivePosition(image *meta.Image, groupID string) bool {
	queue, named := queuetag.QueueOfPosition(groupID)
	return named && (image.GroupConfigs(queue)[meta.ShareDeadLetterTopic.Name] != "" || len(image.QueueTopics(meta.KeyOfQueue(queue))) > 0)
}

// planLag chooses groups with up to room offsets. It modifies all.
func planLag(all []lagCandidate, room int) lagPlan {
	slices.SortFunc(all, func(a, b lagCandidate) int {
		return cmp.Or(trueFirst(a.HasMembers, b.HasMembers), cmp.Compare(b.UsedMillis, a.UsedMillis), strings.Compare(a.GroupID, b.GroupID))
	})
	plan := lagPlan{usedMillis: map[string]int64{}}
	lastPage := map[int32]int{}
	for _, c := range all {
		if c.HasMembers {
			plan.needs.Offsets += c.weight()
		}
		if c.weight() > room {
			plan.leftOut += c.weight()
			continue
		}
		if room -= c.weight(); !c.HasMembers {
			plan.usedMillis[c.GroupID] = c.UsedMillis
		}
		at, ok := lastPage[c.coordinator]
		if !ok || plan.pages[at].hasMembers != c.HasMembers || plan.pages[at].offsets+c.weight() > lagPageOffsets {
			at, lastPage[c.coordinator] = len(plan.pages), len(plan.pages)
			plan.pages = append(plan.pages, lagPage{coordinator: c.coordinator, hasMembers: c.HasMembers})
		}
		page := &plan.pages[at]
		page.groups, page.offsets = append(page.groups, c.GroupID), page.offsets+c.weight()
	}
	return plan
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// queueLookTimeout bounds the description of one queue, whose leaders may be down.
const queueLookTimeout = 2 * time.Second

// lookAtQueues monitors each share group like a consumer group that has committed its oldest unfinished offset.
// It covers up to OffsetsMax partitions, and adds to the counts of plan.
func (w *Watch) lookAtQueues(ctx context.Context, plan *lagPlan) {
	var queues []*queue.Description
	watched := 0
	for _, listed := range w.listQueues(ctx) {
		if watched >= OffsetsMax {
			if plan.leftOut++; listed.State != group.StateEmpty {
				plan.needs.QueuePartitions++
			}
			continue
		}
		w.look.pause(ctx)
		describing, cancel := context.WithTimeout(ctx, queueLookTimeout)
		q, err := w.queues.Describe(describing, listed.GroupID)
		cancel()
		if topic, ok := w.Image().Topic(meta.OffsetsTopic); ok && err == nil {
			queues, watched = append(queues, q), watched+max(len(q.Partitions), 1)
			look := w.look.queue(ctx, q)
			if q.Members == 0 {
				look.UsedAt = w.queuesUsed[q.GroupID]
			} else {
				plan.needs.QueuePartitions = min(watched, OffsetsMax) // the last queue may exceed the bound
				plan.needs.Series += max(len(look.Topics), 1)
			}
			w.take(int32(node.GroupPartition(q.GroupID, len(topic.Partitions))), look)
		}
	}
	slices.SortFunc(queues, func(a, b *queue.Description) int { return strings.Compare(a.GroupID, b.GroupID) })
	w.host.PublishQueues(queues)
}

// listQueues returns the queues with members first, and then the most recently used.
func (w *Watch) listQueues(ctx context.Context) (queues []group.ListedGroup) {
	pages, _ := w.host.ListQueues(ctx)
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

func (l *lagLook) queue(ctx context.Context, q *queue.Description) *lag.GroupLook {
	g := group.GroupPositions{GroupID: q.GroupID}
	finished := map[queue.SharePartition]int64{}
	for _, p := range q.Partitions {
		if p.Start < 0 {
			continue
		}
		if len(g.Topics) == 0 || g.Topics[len(g.Topics)-1].Topic != p.Topic {
			g.Topics = append(g.Topics, group.TopicPositions{Topic: p.Topic, ID: p.TopicID})
		}
		topic := &g.Topics[len(g.Topics)-1]
		topic.Partitions = append(topic.Partitions, group.Position{Partition: p.Partition, Offset: p.Start})
		finished[queue.SharePartition{Topic: p.TopicID, Partition: p.Partition}] = p.Finished()
	}
	look := l.group(ctx, &g, false)
	look.Activity.Members = q.Members // set late: a queue's partitions without a start are not unobserved
	for _, topic := range look.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			p.Finished = finished[queue.SharePartition{Topic: topic.ID, Partition: p.Partition}]
		}
	}
	return look
}
