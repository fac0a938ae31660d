package client

// A start such as Latest() means another offset each time it is resolved, so a member commits it before it reads.
// In a group without members, NewConsumer does that for all partitions. Otherwise Poll does it for those it is assigned.
//
// A topic that is created later is read from its beginning. So are added partitions, for which the coordinator commits
// offset 0. If the group loses its offsets, a member commits those that it saw last, because resolving the start again
// would skip records.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	wire "ringlog/internal/nativewire"
)

// startPartitionsMax is how many partitions fit into one request and one batch of the offsets topic.
const startPartitionsMax = 5000

// commitsStart reports whether a member may begin anywhere but at the earliest record.
func (c *ConsumerConfig) commitsStart() bool { return c.Start != Earliest() || len(c.Partitions) > 0 }

// lacksOffset reports whether fetchOffsets has found that the group has no offset for the cursor's partition.
func (c *cursor) lacksOffset() bool { return c.resolved() && c.next.value < 0 }

// commitStartBeforeJoining fixes the start at the time of NewConsumer. A group that has members rejects the commit, and
// this member then commits the same offsets for the partitions that it is assigned.
func (s *Consumer) commitStartBeforeJoining(ctx context.Context) error {
	s.firstTopics, s.groupOffsets = map[[16]byte]int{}, map[wire.Partition]int64{}
	for _, t := range s.subscribedTopics() {
		s.firstTopics[t.ID] = len(t.Leaders)
	}
	to := &coordinator{client: s.client, conns: s.client.conns, group: s.config.Group}
	err := s.client.retry(ctx, func(ctx context.Context) error {
		// The coordinator gives an added partition an offset only if the group already has one in that topic. So a
		// partition that was added before the first commit needs another pass.
		for {
			known := s.subscribedPartitions()
			committed, err := s.commitStart(ctx, to)
			if err == nil && committed {
				err = s.client.metadata.refreshFrom(ctx, "")
			}
			if err != nil || s.subscribedPartitions() == known {
				return err
			}
		}
	})
	if p, ok := errors.AsType[*PartitionError](err); ok && p.Err == ErrDenied && !s.named(&cursor{TopicPartition: p.TopicPartition}) {
		return nil // one match of the pattern must not keep the consumer from the others; Poll reports it
	}
	if errors.Is(err, ErrFenced) {
		err = nil
	}
	view := s.client.metadata.current.Load()
	for _, name := range s.config.Topics { // one that has vanished meanwhile may have got no start
		if err == nil && view.topic(name) == nil {
			err = fmt.Errorf("%w: %s", view.whyMissing(name), name)
		}
	}
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot store the start of group %q: %w", s.config.Group, err)
}

// commitStart makes one attempt to commit a start for each partition that has no offset, and reports whether there was one.
func (s *Consumer) commitStart(ctx context.Context, to *coordinator) (committed bool, err error) {
	all, err := s.fetchSubscribed(ctx, to)
	if err != nil {
		return false, err
	}
	s.noteSubscribed(all)
	if err := s.checkEnds(ctx, s.configuredOffsets(all)); err != nil {
		return false, err
	}
	unstarted := slices.DeleteFunc(all, func(c *cursor) bool { return !c.lacksOffset() })
	for _, c := range unstarted {
		c.next = s.chooseStart(c)
	}
	var resolveErr error // a partition without a leader must not delay the start of the others
	for cursors := range slices.Chunk(unstarted, startPartitionsMax) {
		resolveErr = cmp.Or(resolveErr, s.client.resolve(ctx, cursors))
	}
	resolved := slices.DeleteFunc(unstarted, func(c *cursor) bool { return !c.resolved() })
	for _, c := range resolved {
		s.noteGroupOffset(c, c.next.value)
	}
	for cursors := range slices.Chunk(resolved, startPartitionsMax) {
		err := to.exchangeOffsets(ctx, wire.KindCommit, wire.Member{Group: to.group, Epoch: -1}, cursors, func(*cursor, int64) {})
		if errors.Is(err, ErrFenced) && resolveErr != nil {
			return false, resolveErr // the member commits the starts later, but has to know all of them now
		}
		if err != nil {
			return false, err
		}
	}
	return len(resolved) > 0, resolveErr
}

// configuredOffsets returns the starts that AtOffset has set and that may apply, also after an abort of pending offsets.
func (s *Consumer) configuredOffsets(all []*cursor) commitTargets {
	targets := commitTargets{}
	for _, c := range all {
		_, seen := s.groupOffsets[c.id]
		if start := s.chooseStart(c); !seen && start.kind == atOffset && start.value > 0 {
			targets[c] = start.value
		}
	}
	return targets
}

func (s *Consumer) subscribedPartitions() (count int) {
	for _, t := range s.subscribedTopics() {
		count += len(t.Leaders)
	}
	return count
}

// fetchSubscribed returns cursors at the group's offsets in all subscribed partitions. Any goroutine may call it.
func (s *Consumer) fetchSubscribed(ctx context.Context, to *coordinator) (all []*cursor, err error) {
	for _, t := range s.subscribedTopics() {
		for i := range int32(len(t.Leaders)) {
			all = append(all, newCursor(t, i, Position{kind: atCommitted}))
		}
	}
	err = to.fetchOffsets(ctx, all)
	if err != nil && !errors.Is(err, errOffsetPending) { // that partition needs no start now
		return nil, err
	}
	return all, nil
}

// noteSubscribed takes the result of fetchSubscribed.
func (s *Consumer) noteSubscribed(all []*cursor) {
	patternStarted := false // the group has read by the pattern before, so a match without offsets is a later topic
	for _, c := range all {
		if c.resolved() && !c.lacksOffset() {
			patternStarted = patternStarted || !s.named(c)
			s.noteGroupOffset(c, c.next.value)
		}
	}
	if !patternStarted {
		s.patternIsNew = true // also after this consumer has committed some of the starts
	}
}

// chooseStart returns the position of a partition in which the group has no offset.
func (s *Consumer) chooseStart(c *cursor) Position {
	if offset, seen := s.groupOffsets[c.id]; seen {
		return AtOffset(offset)
	}
	if createdLater := int(c.Partition) >= s.firstTopics[c.id.Topic] || !s.patternIsNew && !s.named(c); createdLater {
		return Earliest()
	}
	return s.config.startOf(c.TopicPartition)
}

// noteGroupOffset remembers an offset of the group for the partitions to which the start applies.
func (s *Consumer) noteGroupOffset(c *cursor, offset int64) {
	if int(c.Partition) < s.firstTopics[c.id.Topic] {
		s.groupOffsets[c.id] = offset
	}
}

// subscribedTopics returns the existing topics of Topics and TopicPattern.
func (s *Consumer) subscribedTopics() (topics []*wire.Topic) {
	view, names := s.client.metadata.current.Load(), s.config.Topics
	if s.pattern != nil {
		names = append(view.matching(s.pattern), names...)
		slices.Sort(names)
		names = slices.Compact(names)
	}
	for _, name := range names {
		if t := view.topic(name); t != nil {
			topics = append(topics, t)
		}
	}
	return topics
}
