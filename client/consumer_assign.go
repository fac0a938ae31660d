package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	wire "ringlog/internal/nativewire"
)

const reconcileInterval = time.Second

// initCursors checks that the named topics exist and resolves the start positions of a direct consumer.
func (s *Consumer) initCursors(ctx context.Context) error {
	c, config := s.client, &s.config
	for _, name := range config.Topics {
		if _, err := c.topic(ctx, name); err != nil {
			return err
		}
	}
	s.setView(c.metadata.current.Load())
	for _, name := range s.topics {
		for t, i := s.view.topic(name), int32(0); config.Group == "" && t != nil && int(i) < len(t.Leaders); i++ {
			s.cursors = append(s.cursors, newCursor(t, i, config.startOf(TopicPartition{name, i})))
		}
	}
	for p, start := range config.Partitions {
		t, err := c.topic(ctx, p.Topic)
		if err != nil {
			return err
		}
		if uint(p.Partition) >= uint(len(t.Leaders)) {
			return &PartitionError{p, ErrUnknownTopic}
		}
		if s.readsDirectly(p) {
			s.cursors = append(s.cursors, newCursor(t, p.Partition, start))
		}
	}
	return c.retry(ctx, func(ctx context.Context) error {
		view := c.metadata.current.Load()
		s.cursors = s.cursorsWhere(func(c *cursor) bool { return s.named(c) || view.topicByID(c.id.Topic) != nil })
		return c.resolve(ctx, s.cursors)
	})
}

// reconcile brings the assignment, positions and subscriptions up to date. It waits only for callbacks and for the commit
// before a revocation. The other requests run in the background, and cause another reconcile when they end.
func (s *Consumer) reconcile(polling context.Context) error {
	view := s.client.metadata.current.Load()
	if view != s.view {
		s.client.warnOfMissingTopics(view, s.config.Group, s.config.Topics)
	}
	s.setView(view)
	var assignErr error
	if s.member != nil {
		if assignErr = s.followGroup(polling); s.callback != nil {
			return assignErr
		}
		if assignErr != nil && polling.Err() != nil {
			s.inbox.invalidate() // the next Poll goes on with the revocation before it returns records
			return context.Cause(polling)
		}
	} else {
		s.followTopics()
	}
	now := time.Now()
	s.lookUpPositions(now)
	s.commitIfDue(now)
	err := cmp.Or(assignErr, s.subscribe(now))
	s.publishPositions()
	s.warnOfStalledPartitions(err)
	next := reconcileInterval
	switch {
	case err == nil:
		s.retries, s.retryAt = backoff{}, time.Time{}
	case retriable(err) || errors.Is(err, ErrFenced):
		if !now.Before(s.retryAt) || s.retries.outdated(view) { // and not each time, as a refresh causes a reconcile
			s.retryAt = now.Add(s.retries.next(view, now, err))
			s.client.metadata.invalidate()
		}
		next, err = s.retryAt.Sub(now), nil
	}
	for _, c := range s.cursors {
		if s.backsOff(c, now) {
			next = min(next, c.retryAt.Sub(now))
		}
	}
	s.timer.Reset(next)
	return err
}

// followTopics reads partitions that appear later from their beginning, and reports deleted ones
// unless only the pattern selected them. A topic that the ACLs have hidden continues where it was when it returns.
func (s *Consumer) followTopics() {
	var wanted []wire.Partition
	for _, name := range s.topics {
		for t, i := s.view.topic(name), 0; t != nil && i < len(t.Leaders); i++ {
			wanted = append(wanted, wire.Partition{Topic: t.ID, Number: int32(i)})
		}
	}
	for p := range s.config.Partitions {
		if t := s.view.topic(p.Topic); t != nil && s.readsDirectly(p) && int(p.Partition) < len(t.Leaders) {
			wanted = append(wanted, wire.Partition{Topic: t.ID, Number: p.Partition})
		}
	}
	wasHidden := s.hidden
	s.cursors = slices.AppendSeq(s.cursors, maps.Values(wasHidden))
	s.hidden = s.assign(wanted, Earliest())
	for id, c := range s.hidden {
		if s.named(c) && wasHidden[id] == nil {
			s.errs = append(s.errs, &PartitionError{c.TopicPartition, s.view.whyMissing(c.Topic)})
		}
		if !s.view.isDenied(c.Topic) && s.view.topicByID(id.Topic) == nil {
			delete(s.hidden, id)
		}
	}
}

// assign replaces the cursors, keeping those that are still wanted, and returns the others.
func (s *Consumer) assign(wanted []wire.Partition, start Position) map[wire.Partition]*cursor {
	old := make(map[wire.Partition]*cursor, len(s.cursors))
	for _, c := range s.cursors {
		old[c.id] = c
	}
	s.cursors = nil
	for _, id := range wanted {
		if c := old[id]; c != nil {
			s.cursors = append(s.cursors, c)
			delete(old, id)
		} else if t := s.view.topicByID(id.Topic); t != nil && !s.ignores(t.Name) {
			s.cursors = append(s.cursors, s.newAssigned(t, id.Number, start))
		}
	}
	for _, c := range old {
		c.feed, c.revoked = nil, s.member != nil
		s.lostPolled = s.lostPolled || c.polled && (!c.resolved() || c.committed != c.next.value)
	}
	return old
}

// topicIdentity tells a topic from an earlier one of the same name.
type topicIdentity struct {
	id        [16]byte
	recreated bool
}

// topicIDsMax bounds the topics that a member remembers. Beyond it, the deleted ones are forgotten.
const topicIDsMax = 100_000

// newAssigned returns the cursor of a partition that the consumer has gained. OnAssigned usually seeks to offsets that
// were stored under the topic's name, so Poll first reports a topic that was created again.
func (s *Consumer) newAssigned(t *wire.Topic, partition int32, start Position) *cursor {
	c := newCursor(t, partition, start)
	if s.member == nil {
		return c
	}
	known, ok := s.topicIDs[t.Name]
	if known.id != t.ID {
		if len(s.topicIDs) >= topicIDsMax {
			maps.DeleteFunc(s.topicIDs, func(name string, _ topicIdentity) bool { return s.view.topic(name) == nil })
		}
		known = topicIdentity{id: t.ID, recreated: ok}
		s.topicIDs[t.Name] = known
		if known.recreated && s.config.OnAssigned != nil {
			s.errs = append(s.errs, &PartitionError{c.TopicPartition, fmt.Errorf("%w: the topic was deleted and created again, so its old offsets are void", ErrUnknownTopic)})
			s.inbox.invalidate()
		}
	}
	c.recreated, c.unannounced = known.recreated, s.config.OnAssigned != nil
	return c
}

// followGroup applies the coordinator's assignment. It runs inside Poll, which has confirmed
// all earlier records, so a revoked partition can be committed and handed over without duplicates.
func (s *Consumer) followGroup(polling context.Context) error {
	update := s.member.claim()
	if update.err != nil {
		s.errs = append(s.errs, update.err)
	}
	if !s.config.ManualCommit && !update.lost && update.revokes {
		if err := s.commitBeforeRevoking(polling); err != nil {
			return err
		}
	} else if s.autoCommit != nil && s.autoCommit.ended() {
		_ = s.finishAutoCommit() // the next one is the retry
	}
	if !update.revokes {
		s.applyUpdate(update)
	} else if err := s.revokeInPoll(polling, update); err != nil {
		return err
	}
	return s.announceAssigned(polling)
}

func (s *Consumer) applyUpdate(update assignmentUpdate) {
	s.assign(update.target, Position{kind: atCommitted})
	s.member.acknowledge(update)
}
