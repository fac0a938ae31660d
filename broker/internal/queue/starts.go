package queue

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/group"
	"ringlog/group/coord"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/record"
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
	service *Service
	// busy has, by group id, a channel that is closed when the change of that group's record ends.
	busy sync.Map
	// unconfirmed has, by group id, the topics of failed proposals. They may commit until a later proposal has.
	unconfirmed sync.Map
	// failing says that requests leave the recording to the sweep.
	failing atomic.Bool
}

// mayBeLost reports whether a queue without a position may have had one.
func (q *queueStarts) mayBeLost(groupID string, topic meta.TopicID, partition int32) bool {
	image, key := q.service.Image(), meta.KeyOfQueue(groupID)
	return image.QueueStarted(key, topic, partition) || image.QueuePredates(key, topic) || q.service.mayHaveLostState(groupID)
}

// lock keeps a record that was decided before a deletion from being written after it.
func (q *queueStarts) lock(ctx context.Context, groupID string) (unlock func(), err error) {
	for own := make(chan struct{}); ; {
		other, held := q.busy.LoadOrStore(groupID, own)
		if !held {
			return func() { q.busy.Delete(groupID); close(own) }, nil
		}
		if !node.Receive(ctx, other.(chan struct{})) {
			return nil, context.Cause(ctx)
		}
	}
}

// lacks reports whether the position of a state has yet to be recorded, and can be.
func (q *queueStarts) lacks(groupID string, s group.ShareState) bool {
	image, key := q.service.Image(), meta.KeyOfQueue(groupID)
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
	q.service.LimitedLogger.Warn("cannot record the start of a share group in the metadata", "group", groupID, "error", err)
}

// RecordStart runs after a new position was stored, and before that is confirmed.
func (s *Service) RecordStart(groupID string) {
	if q := &s.starts; !q.failing.Load() && q.update(groupID, queueStartTimeout) != nil {
		q.failing.Store(true)
	}
}

// update records the stored positions of a queue. It fails only for lack of the quorum.
func (q *queueStarts) update(groupID string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(q.service.Closing, timeout)
	defer cancel()
	unlock, err := q.lock(ctx, groupID)
	if err != nil {
		return err
	}
	defer unlock()
	stored, err := q.service.serveShareStates(ctx, []byte(groupID))
	if err != nil {
		return nil // the next store or sweep repeats it, here or on the next coordinator
	}
	added := slices.DeleteFunc(append(stored.States, stored.Unread...), func(s group.ShareState) bool { return !q.lacks(groupID, s) })
	if len(added) == 0 {
		return nil
	}
	starts := startsOf(q.service.Image(), added)
	err = q.propose(ctx, meta.ChangeQueueStarts{Queue: meta.KeyOfQueue(groupID), Starts: starts})
	if err != nil && q.service.Closing.Err() == nil {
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
	for _, id := range q.service.Image().QueueTopics(meta.KeyOfQueue(groupID)) {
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
	result, err := q.service.Controller.Propose(ctx, command)
	if err != nil {
		return err
	}
	if err = q.service.AwaitIndex(ctx, result.(meta.Applied).Index); err == nil {
		q.unconfirmed.Clear()
	}
	return err
}

// run records the queues that started below feature level 3 or without the quorum, and are idle since.
func (q *queueStarts) run() {
	s := q.service
	var swept time.Time
	for pacing.Sleep(s.Closing, queueSweepRetry); s.Closing.Err() == nil; pacing.Sleep(s.Closing, queueSweepRetry) {
		if (q.failing.Load() || time.Since(swept) >= queueSweepInterval) && q.sweep() {
			swept = time.Now()
		}
	}
}

func (q *queueStarts) sweep() (complete bool) {
	ctx, cancel := context.WithTimeout(q.service.Closing, queueSweepRetry)
	defer cancel()
	pages, err := q.service.host.ListQueues(ctx)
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

// Deletion completes a request that deletes a group, or its positions in some topics. It also applies to a queue
// that only the metadata knows, so a request that failed halfway can be repeated.
type Deletion struct {
	starts  *queueStarts
	groupID string
	topics  []meta.TopicID
}

// DeletionBy returns nil for other requests.
func (s *Service) DeletionBy(request any) *Deletion {
	switch r := request.(type) {
	case *group.Delete:
		return &Deletion{&s.starts, r.GroupID, nil}
	case *group.DeleteShareOffsets:
		return &Deletion{&s.starts, r.GroupID, r.Topics}
	}
	return nil
}

func topicSet(ids []meta.TopicID) map[meta.TopicID]bool {
	set := make(map[meta.TopicID]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

// Finish takes the coordinator's response and amends it.
func (d *Deletion) Finish(ctx context.Context, response any) (err error) {
	switch r := response.(type) {
	case *group.Deleted:
		_, err = d.forget(ctx, &r.Err, func(meta.TopicID) bool { return false })
	case *group.ShareOffsetsChanged:
		var forgotten []meta.TopicID
		earlier := make([]meta.TopicID, len(d.topics))
		for i, id := range d.topics {
			if topic, exists := d.starts.service.Image().TopicByID(id); exists {
				earlier[i] = meta.DeletedTopicKey(topic.Name)
			}
		}
		named := topicSet(slices.Concat(d.topics, earlier))
		forgotten, err = d.forget(ctx, &r.Err, func(id meta.TopicID) bool { return !named[id] })
		gone := topicSet(forgotten)
		for i, id := range d.topics {
			r.Deleted[i] = r.Deleted[i] || gone[id] || gone[earlier[i]]
		}
	}
	if err != nil {
		return fmt.Errorf("%w: cannot remove share group %q from the metadata; repeat the deletion: %v", coord.ErrUnavailable, d.groupID, err)
	}
	return nil
}

func (d *Deletion) forget(ctx context.Context, outcome *error, keep func(meta.TopicID) bool) ([]meta.TopicID, error) {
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

// A queue whose state was lost looks new if queueStarts has no record of it: from below level 3, without the quorum,
// or in a topic that was created again. So after its partition of the offsets topic may have lost records, a queue
// without a position starts at the log start, until an operator has checked the queues.

// LossDater finds, while such a partition is loaded, a time that is not before its last loss: that of the first record
// written afterwards.
type LossDater struct {
	// epoch is the first leader epoch after the losses that the metadata has.
	epoch int32
	// undated says that no record has followed the last loss.
	undated bool
	millis  int64
}

func NewLossDater(p *meta.Partition) *LossDater {
	epoch := p.UncleanEpoch
	for _, g := range p.Gaps {
		epoch = max(epoch, g.Epoch+1)
	}
	return &LossDater{epoch: epoch, undated: epoch > 0}
}

func (d *LossDater) SeeBatch(batch record.Batch) { d.undated = d.undated || isGapBatch(batch) }

// SeeRecord ignores offset commits, whose keys have version 0 or 1. They can be written with an old timestamp.
func (d *LossDater) SeeRecord(epoch int32, r *record.Record) {
	if d.undated && epoch >= d.epoch && len(r.Key) >= 2 && binary.BigEndian.Uint16(r.Key) > 1 {
		d.undated, d.millis = false, r.Timestamp
	}
}

// result returns 0 if there was no loss.
func (d *LossDater) result(nowMillis int64) int64 {
	if d.undated {
		return nowMillis
	}
	return d.millis
}

// NoteLoss keeps the result of a LossDater that has seen a whole partition of the offsets topic.
func (s *Service) NoteLoss(partition int32, d *LossDater) {
	s.losses.raise(partition, d.result(s.Now()))
}

// restoredMillis returns when an operator last accepted an older disk or recovered the cluster, or 0.
func (s *Service) restoredMillis() int64 {
	return max(s.Options.DiskAcceptedMillis, s.Image().RecoveredMillis())
}

// mayHaveLostState reports whether the loaded partition of a group has lost records since that check.
func (s *Service) mayHaveLostState(groupID string) bool {
	millis := s.restoredMillis()
	if p, err := s.CoordinatorPartition(meta.OffsetsTopic, groupID); err == nil {
		millis = max(millis, s.losses.of(p.ID))
	}
	return millis > node.ConfigInteger(s.Defaults(), "ringlog.queue.losses.checked.at.ms")
}

// lossTimes has the result of a LossDater for each partition that was loaded.
type lossTimes struct {
	mu          sync.Mutex
	byPartition map[int32]int64
}

// raise never lowers a time, because a canceled load may end after its successor.
func (t *lossTimes) raise(partition int32, millis int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byPartition == nil {
		t.byPartition = make(map[int32]int64)
	}
	t.byPartition[partition] = max(t.byPartition[partition], millis)
}

func (t *lossTimes) of(partition int32) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byPartition[partition]
}
