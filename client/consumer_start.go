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
	"slices"

	wire "ringlog/internal/nativewire"
)

// startPartitionsMax is how many partitions fit into one request and one batch of the offsets topic.
const startPartitionsMax = 5000

// commitsStart reports whether a member may begin anywhere but at the earliest record.
func (c *ConsumerConfig) commitsStart() bool { return c.Start != Earliest() || len(c.Partitions) > 0 }

// loadCommitted gives newly assigned partitions their positions.
func (s *Consumer) loadCommitted(ctx context.Context) error {
	missing, err := s.fetchCommitted(ctx)
	if err != nil || missing == 0 {
		return err
	}
	identity, lost := s.member.identity()
	if lost {
		return ErrFenced
	}
	waiting := map[wire.Partition]bool{}
	for _, c := range s.cursors {
		waiting[c.id] = c.next.kind == atCommitted
	}
	commitErr := s.commitStart(ctx, s.member.coordinator, identity, func(c *cursor) bool { return waiting[c.id] })
	missing, err = s.fetchCommitted(ctx)
	if err != nil || missing == 0 {
		return err
	}
	return cmp.Or(commitErr, ErrUnavailable) // the metadata may not have the partition yet
}

// fetchCommitted returns how many cursors still wait for their start to be committed.
func (s *Consumer) fetchCommitted(ctx context.Context) (missing int, err error) {
	fresh := s.cursorsWhere(func(c *cursor) bool { return c.next.kind == atCommitted })
	err = s.member.exchangeOffsets(ctx, wire.KindCommitted, fresh, func(c *cursor, offset int64) {
		inDoubt := c.inDoubt
		c.inDoubt = false
		switch {
		case inDoubt && offset != c.sentOffset: // the transaction was aborted
			c.next = AtOffset(c.firstPolled)
		case offset >= 0:
			c.next, c.committed = AtOffset(offset), offset
			s.noteGroupOffset(c, offset)
		case s.config.commitsStart():
			missing++
		default:
			c.next = Earliest()
		}
	})
	return missing, err
}

// commitStartBeforeJoining fixes the start of a group without members at the time of NewConsumer. If that fails,
// Poll tries again as a member and reports the error.
func (s *Consumer) commitStartBeforeJoining(ctx context.Context) {
	s.firstTopics, s.groupOffsets = map[[16]byte]int{}, map[wire.Partition]int64{}
	for _, t := range s.subscribedTopics() {
		s.firstTopics[t.ID] = len(t.Leaders)
	}
	to := &coordinator{client: s.client, conns: s.client.conns, group: s.config.Group}
	_ = s.client.retry(ctx, func(ctx context.Context) error {
		return s.commitStart(ctx, to, wire.Member{Group: s.config.Group, Epoch: -1}, func(*cursor) bool { return true })
	})
}

// commitStart makes one attempt to commit a start for each selected partition that has no offset.
func (s *Consumer) commitStart(ctx context.Context, to *coordinator, identity wire.Member, selected func(*cursor) bool) error {
	var all, unstarted []*cursor
	for _, t := range s.subscribedTopics() {
		for i := range int32(len(t.Leaders)) {
			all = append(all, newCursor(t, i, Earliest()))
		}
	}
	patternStarted := false // the group has read by the pattern before, so a match without offsets is a later topic
	for cursors := range slices.Chunk(all, startPartitionsMax) {
		err := to.exchangeOffsets(ctx, wire.KindCommitted, identity, cursors, func(c *cursor, offset int64) {
			if offset >= 0 {
				patternStarted = patternStarted || !s.named(c)
				s.noteGroupOffset(c, offset)
			} else if selected(c) {
				unstarted = append(unstarted, c)
			}
		})
		// An offset is unavailable while a transaction is about to change it. That partition needs no start now.
		if p, ok := errors.AsType[*PartitionError](err); err != nil && (!ok || p.Err != ErrUnavailable) {
			return err
		}
	}
	if !patternStarted {
		s.patternIsNew = true // also after this consumer has committed some of the starts
	}
	for _, c := range unstarted {
		createdLater := int(c.Partition) >= s.firstTopics[c.id.Topic] || !s.patternIsNew && !s.named(c)
		if offset, seen := s.groupOffsets[c.id]; seen {
			c.next = AtOffset(offset)
		} else if !createdLater {
			c.next = s.config.startOf(c.TopicPartition)
		}
	}
	var resolveErr error // a partition without a leader must not delay the start of the others
	for cursors := range slices.Chunk(unstarted, startPartitionsMax) {
		resolveErr = cmp.Or(resolveErr, s.client.resolve(ctx, cursors))
	}
	resolved := slices.DeleteFunc(unstarted, func(c *cursor) bool { return !c.resolved() })
	for cursors := range slices.Chunk(resolved, startPartitionsMax) {
		if err := to.exchangeOffsets(ctx, wire.KindCommit, identity, cursors, s.noteGroupOffset); err != nil {
			return err
		}
	}
	return resolveErr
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
