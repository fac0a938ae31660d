package client

// A committed offset past the end of the log would skip the records that arrive later. A commit therefore looks the end
// up, during its turn, for each offset that the consumer does not know to be in the log. Commit, CommitOffsets and
// CommitTransaction reject an offset past the end. Automatic commits and Close leave it out: it comes from a Seek, and
// Poll reports it.

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	wire "ringlog/internal/nativewire"
)

// endLookupMax is how long a slow leader may delay the automatic commit of the other partitions.
const endLookupMax = 2 * time.Second

// hasReached reports whether offset is at or before the cursor's position, or one that it has read up to.
func (c *cursor) hasReached(offset int64) bool {
	return offset <= c.readUntil || c.resolved() && offset <= c.next.value
}

// mayBePastEnd does not trust a position that Seek has set, because Seek takes any offset.
func (c *cursor) mayBePastEnd(offset int64) bool {
	return offset > max(c.readUntil, c.committed) && (c.sought && !c.unstored || !c.hasReached(offset))
}

// unchecked returns the targets that may be past the end. REQUIRES: Consumer.state.
func (t commitTargets) unchecked() commitTargets {
	unchecked := commitTargets{}
	for c, offset := range t {
		if c.mayBePastEnd(offset) {
			unchecked[c] = offset
		}
	}
	return unchecked
}

// lookUpEnds makes one attempt, and returns the high watermarks that it has found. It leaves out deleted topics.
func (s *Consumer) lookUpEnds(ctx context.Context, targets commitTargets) (ends map[*cursor]int64, err error) {
	view, originals := s.client.metadata.current.Load(), map[*cursor]*cursor{}
	for c := range targets {
		if view.topicByID(c.id.Topic) != nil {
			originals[&cursor{TopicPartition: c.TopicPartition, id: c.id, next: Latest()}] = c
		}
	}
	for copies := range slices.Chunk(slices.Collect(maps.Keys(originals)), startPartitionsMax) {
		err = cmp.Or(err, s.client.resolveWith(ctx, wire.ReadUncommitted, copies))
	}
	ends = map[*cursor]int64{}
	for found, c := range originals {
		if found.resolved() {
			ends[c] = found.next.value
		}
	}
	return ends, err
}

// checkEnds makes one attempt to prove that no offset is past the end.
func (s *Consumer) checkEnds(ctx context.Context, targets commitTargets) error {
	for c := range targets {
		if s.named(c) && s.client.metadata.current.Load().isDenied(c.Topic) { // the broker may allow it again by now
			return &PartitionError{c.TopicPartition, ErrDenied}
		}
	}
	ends, err := s.lookUpEnds(ctx, targets)
	for c, end := range ends {
		if targets[c] > end {
			return &PartitionError{c.TopicPartition, fmt.Errorf("%w: cannot commit offset %d, because the log ends at %d", ErrOffsetOutOfRange, targets[c], end)}
		}
	}
	return err
}

// commitWithinLog is commitOnce without the offsets that are past the end, or whose end it cannot find.
func (s *Consumer) commitWithinLog(ctx context.Context, choose func() commitTargets, note func(commitTargets)) error {
	if err := s.state.acquire(ctx); err != nil {
		return err
	}
	unchecked := choose().unchecked()
	s.state.release()
	looking, cancel := context.WithTimeoutCause(ctx, endLookupMax, ErrTimeout)
	defer cancel()
	ends, err := s.lookUpEnds(looking, unchecked)
	if err != nil {
		s.client.log.warn("cannot check a position that Seek has set, so it is not committed", "group", s.config.Group, "error", err)
	}
	return s.commitOnce(ctx, func() commitTargets {
		targets := choose()
		maps.DeleteFunc(targets, func(c *cursor, offset int64) bool { return c.mayBePastEnd(offset) && offset > ends[c] })
		return targets
	}, note)
}
