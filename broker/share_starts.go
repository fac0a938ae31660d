package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/group"
	"ringlog/meta"
)

const (
	// queueStartTimeout is how long a new queue waits for the metadata quorum.
	queueStartTimeout = 2 * time.Second
	// queueSweepInterval is the time between sweeps, and queueSweepRetry that after a failure.
	queueSweepInterval, queueSweepRetry = time.Minute, 5 * time.Second
)

// queueStarts records in the metadata where the queues that this broker coordinates have a position. Without that, a
// queue whose state was lost with records of the offsets topic would look new, and skip its jobs.
type queueStarts struct {
	broker *Broker
	// busy has, by group id, a channel that is closed when the change of that group's record ends.
	busy sync.Map
	// unconfirmed has, by group id, the topics of failed proposals. They may commit until a later proposal has.
	unconfirmed sync.Map
	// failing says that requests leave the recording to the sweep.
	failing atomic.Bool
}

// mayBeLost reports whether a queue without a position may have had one.
func (q *queueStarts) mayBeLost(groupID string, topic meta.TopicID, partition int32) bool {
	image, key := q.broker.Image(), meta.KeyOfQueue(groupID)
	return image.QueueStarted(key, topic, partition) || image.QueuePredates(key, topic) || q.broker.mayHaveLostState(groupID)
}

// lock keeps a record that was decided before a deletion from being written after it.
func (q *queueStarts) lock(ctx context.Context, groupID string) (unlock func(), err error) {
	for own := make(chan struct{}); ; {
		other, held := q.busy.LoadOrStore(groupID, own)
		if !held {
			return func() { q.busy.Delete(groupID); close(own) }, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// lacks reports whether the position of a state has yet to be recorded, and can be.
func (q *queueStarts) lacks(groupID string, s group.ShareState) bool {
	image, key := q.broker.Image(), meta.KeyOfQueue(groupID)
	if len(s.Snapshot) == 0 || image.QueueStarted(key, s.Topic, s.Partition) {
		return false
	}
	if !image.HasRoomForQueueStart(key, s.Topic) {
		q.warn(groupID, meta.ErrQueueStartsFull)
		return false
	}
	return true
}

func (q *queueStarts) warn(groupID string, err error) {
	q.broker.limitedLogger.Warn("cannot record the start of a share group in the metadata", "group", groupID, "error", err)
}

// record runs after a new position was stored, and before that is confirmed.
func (q *queueStarts) record(groupID string) {
	if q.broker.Image().Finalized(meta.FeatureQueueStarts) && !q.failing.Load() && q.update(groupID, queueStartTimeout) != nil {
		q.failing.Store(true)
	}
}

// update records the stored positions of a queue. It fails only for lack of the quorum.
func (q *queueStarts) update(groupID string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(q.broker.closing, timeout)
	defer cancel()
	unlock, err := q.lock(ctx, groupID)
	if err != nil {
		return err
	}
	defer unlock()
	stored, err := q.broker.serveShareStates(ctx, []byte(groupID))
	if err != nil {
		return nil // the next store or sweep repeats it, here or on the next coordinator
	}
	added := slices.DeleteFunc(append(stored.States, stored.Unread...), func(s group.ShareState) bool { return !q.lacks(groupID, s) })
	if len(added) == 0 {
		return nil
	}
	starts := startsOf(q.broker.Image(), added)
	err = q.propose(ctx, meta.ChangeQueueStarts{Queue: meta.KeyOfQueue(groupID), Starts: starts})
	if err != nil && q.broker.closing.Err() == nil {
		topics := q.possibleTopics(groupID)
		for _, s := range starts {
			topics[s.Topic] = true
		}
		q.unconfirmed.Store(groupID, topics)
		q.warn(groupID, err)
	}
	return err
}

// possibleTopics returns the topics in which a queue has a record, or may get one from a failed proposal.
func (q *queueStarts) possibleTopics(groupID string) map[meta.TopicID]bool {
	topics := map[meta.TopicID]bool{}
	if proposed, ok := q.unconfirmed.Load(groupID); ok {
		maps.Copy(topics, proposed.(map[meta.TopicID]bool))
	}
	for _, id := range q.broker.Image().QueueTopics(meta.KeyOfQueue(groupID)) {
		topics[id] = true
	}
	return topics
}

// startsOf returns the topics of states, with all other partitions as pending.
func startsOf(image *meta.Image, states []group.ShareState) (starts []meta.QueueStart) {
	started, seen := map[SharePartition]bool{}, map[meta.TopicID]bool{}
	for _, s := range states {
		started[SharePartition{s.Topic, s.Partition}] = true
	}
	for _, s := range states {
		topic, exists := image.TopicByID(s.Topic)
		if !exists || seen[topic.ID] {
			continue
		}
		start := meta.QueueStart{Topic: topic.ID}
		for i := range int32(len(topic.Partitions)) {
			if !started[SharePartition{topic.ID, i}] {
				start.Pending = append(start.Pending, i)
			}
		}
		starts, seen[topic.ID] = append(starts, start), true
	}
	return starts
}

func (q *queueStarts) propose(ctx context.Context, command meta.ChangeQueueStarts) error {
	result, err := q.broker.options.Controller.Propose(ctx, command)
	if err != nil {
		return err
	}
	if err = q.broker.node.AwaitIndex(ctx, result.(meta.Applied).Index); err == nil {
		q.unconfirmed.Clear()
	}
	return err
}

// run records the queues that started below the feature level or without the quorum, and are idle since.
func (q *queueStarts) run() {
	b := q.broker
	var swept time.Time
	for node.Sleep(b.closing, queueSweepRetry); b.closing.Err() == nil; node.Sleep(b.closing, queueSweepRetry) {
		if b.Image().Finalized(meta.FeatureQueueStarts) && (q.failing.Load() || time.Since(swept) >= queueSweepInterval) && q.sweep() {
			swept = time.Now()
		}
	}
}

func (q *queueStarts) sweep() (complete bool) {
	ctx, cancel := context.WithTimeout(q.broker.closing, queueSweepRetry)
	defer cancel()
	pages, err := AskAllGroups[*group.Listed](ctx, q.broker, func() any { return &group.List{Types: []string{group.TypeShare}} })
	for _, page := range pages {
		for _, listed := range page.Groups {
			if q.update(listed.GroupID, node.ProposalTimeout) != nil {
				return false
			}
		}
	}
	q.failing.Store(false)
	return err == nil
}

// queueDeletion completes a request that deletes a group, or its positions in some topics. It also applies to a queue
// that only the metadata knows, so a request that failed halfway can be repeated.
type queueDeletion struct {
	starts  *queueStarts
	groupID string
	topics  []meta.TopicID
}

// deletionBy returns nil for other requests.
func (q *queueStarts) deletionBy(request any) *queueDeletion {
	switch r := request.(type) {
	case *group.Delete:
		return &queueDeletion{q, r.GroupID, nil}
	case *group.DeleteShareOffsets:
		return &queueDeletion{q, r.GroupID, r.Topics}
	}
	return nil
}

// finish takes the coordinator's response and amends it.
func (d *queueDeletion) finish(ctx context.Context, response any) (err error) {
	switch r := response.(type) {
	case *group.Deleted:
		_, err = d.forget(ctx, &r.Err, func(meta.TopicID) bool { return false })
	case *group.ShareOffsetsChanged:
		var forgotten []meta.TopicID
		earlier := make([]meta.TopicID, len(d.topics))
		for i, id := range d.topics {
			if topic, exists := d.starts.broker.Image().TopicByID(id); exists {
				earlier[i] = meta.DeletedTopicKey(topic.Name)
			}
		}
		forgotten, err = d.forget(ctx, &r.Err, func(id meta.TopicID) bool { return !slices.Contains(d.topics, id) && !slices.Contains(earlier, id) })
		for i, id := range d.topics {
			r.Deleted[i] = r.Deleted[i] || slices.Contains(forgotten, id) || slices.Contains(forgotten, earlier[i])
		}
	}
	if err != nil {
		return fmt.Errorf("%w: cannot remove share group %q from the metadata; repeat the deletion: %v", ErrCoordinatorUnavailable, d.groupID, err)
	}
	return nil
}

func (d *queueDeletion) forget(ctx context.Context, outcome *error, keep func(meta.TopicID) bool) ([]meta.TopicID, error) {
	if *outcome != nil && !errors.Is(*outcome, group.ErrGroupNotFound) {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, node.ProposalTimeout)
	defer cancel()
	unlock, err := d.starts.lock(ctx, d.groupID)
	if err != nil {
		return nil, err
	}
	defer unlock()
	key := meta.KeyOfQueue(d.groupID)
	topics := slices.DeleteFunc(slices.Collect(maps.Keys(d.starts.possibleTopics(d.groupID))), keep)
	if len(topics) == 0 {
		return nil, nil
	}
	*outcome = nil
	return topics, d.starts.propose(ctx, meta.ChangeQueueStarts{Queue: key, Forget: topics})
}
