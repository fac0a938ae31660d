package client

// A record that Poll has returned is unconfirmed until the application calls Poll again or commits it. Automatic
// commits and Close stop before the first unconfirmed record of each partition. A deferred Close after an error or a
// panic therefore skips nothing.
//
// Commits take turns, and each keeps its turn while it retries. A broker serves the requests of a connection
// concurrently, so a commit also waits for the response to one whose caller has given up.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	wire "ringlog/internal/nativewire"
)

var (
	errCommitWithoutGroup = fmt.Errorf("%w: committing needs ConsumerConfig.Group", ErrInvalidRequest)

	errPastRewind = fmt.Errorf("%w: cannot commit records whose transaction was aborted: Poll returns them again", ErrTransactionState)
)

// commitTargets are the offsets of a commit. A partition that is lost and assigned again has another cursor.
type commitTargets map[*cursor]int64

// Commit confirms all records that Poll has returned by the time of the call, and stores the group's position after
// them. A goroutine that does not know whether those are processed has to use CommitOffsets.
func (s *Consumer) Commit(ctx context.Context) error {
	return s.commitChosen(ctx, func() (commitTargets, error) {
		// The application has not seen, or not accepted, the error about the skipped records.
		return s.positionsToCommit(len(s.errs) == 0 && !s.rewoundForClose), nil
	}, s.noteRequestedCommit)
}

// CommitOffsets stores, for assigned partitions, the offset of the next record that the group has to process. Without
// ManualCommit, the next Poll still confirms the remaining records. If a partition is not assigned, nothing is committed.
// The same holds for an offset past the end of the log, which gives ErrOffsetOutOfRange. If a topic has been deleted
// since the last Poll, the other offsets are committed and the error is ErrUnknownTopic.
//
// Any goroutine may call it, also during Poll. Commits take effect in the order of the calls.
func (s *Consumer) CommitOffsets(ctx context.Context, offsets map[TopicPartition]int64) error {
	var passedOver error
	note := func(targets commitTargets) {
		s.noteRequestedCommit(targets)
		for c, offset := range targets {
			if c.passedOver {
				cause := s.client.metadata.current.Load().whyMissing(c.Topic)
				passedOver = &PartitionError{c.TopicPartition, fmt.Errorf("cannot commit offset %d: %w", offset, cause)}
			}
		}
	}
	err := s.commitChosen(ctx, func() (commitTargets, error) {
		targets := make(commitTargets, len(offsets))
		for _, c := range s.cursors {
			offset, ok := offsets[c.TopicPartition]
			if offset < 0 {
				return nil, &PartitionError{c.TopicPartition, fmt.Errorf("%w: cannot commit the negative offset %d", ErrInvalidRequest, offset)}
			}
			if ok && c.recreated && !c.hasReached(offset) {
				return nil, &PartitionError{c.TopicPartition, fmt.Errorf("%w: offset %d belongs to a deleted topic of that name", ErrNotAssigned, offset)}
			}
			if ok {
				targets[c] = offset
			}
		}
		if len(targets) < len(offsets) {
			return nil, ErrNotAssigned
		}
		return targets, nil
	}, note)
	return cmp.Or(err, passedOver)
}

func (s *Consumer) commitChosen(ctx context.Context, choose func() (commitTargets, error), note func(commitTargets)) error {
	if s.member == nil {
		return errCommitWithoutGroup
	}
	if s.ctx.Err() != nil {
		return ErrClosed
	}
	if err := s.state.acquire(ctx); err != nil {
		return err
	}
	s.input.noteSeparateCommit()
	targets, err := choose()
	unchecked := targets.unchecked()
	s.state.release()
	if err != nil {
		return err
	}
	return s.commit(ctx, func(ctx context.Context) error {
		if err := s.checkEnds(ctx, unchecked); err != nil {
			s.client.counters.commitFailures.Add(1)
			return err
		}
		return s.commitOnce(ctx, func() commitTargets { return targets }, note)
	})
}

// commit waits for its turn and retries. REQUIRES: s.state is not held.
func (s *Consumer) commit(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, s.client.config.RetryTimeout+callbackGrace, ErrTimeout) // retry ends first, and names the cause
	defer cancel()
	if err := s.committing.acquire(ctx); err != nil {
		return err
	}
	defer s.committing.release()
	return s.client.retry(ctx, attempt)
}

// commitOnce makes one attempt. It calls choose before it, and note after a success, both with s.state.
// REQUIRES: s.committing is held, and s.state is not.
func (s *Consumer) commitOnce(ctx context.Context, choose func() commitTargets, note func(commitTargets)) error {
	if err := s.commitInFlight.acquire(ctx); err != nil {
		return err
	}
	if err := s.state.acquire(ctx); err != nil {
		s.commitInFlight.release()
		return err
	}
	targets := choose()
	identity, changed, err := s.prepareCommit(ctx, targets)
	s.state.release()
	if to := s.member.coordinator; err == nil && len(changed) > 0 {
		err = to.callAndRelease(ctx, s.commitInFlight, func(ctx context.Context) error {
			return to.exchangeOffsets(ctx, wire.KindCommit, identity, changed, func(*cursor, int64) {})
		})
	} else {
		s.commitInFlight.release()
	}
	if err != nil {
		s.client.counters.commitFailures.Add(1)
		return err
	}
	s.state.lock() // also if ctx has ended, or the next automatic commit would undo this one
	defer s.state.release()
	note(targets)
	return nil
}

// prepareCommit returns copies of the cursors that have to be sent.
func (s *Consumer) prepareCommit(ctx context.Context, targets commitTargets) (identity wire.Member, changed []*cursor, err error) {
	view, passesInput := s.client.metadata.current.Load(), false
	if s.ending.outcome != nil && s.ending.outcome.state() == outcomeCommitted {
		s.endTransaction(outcomeCommitted)
	}
	for c, offset := range targets {
		if c.revoked {
			return identity, nil, &PartitionError{c.TopicPartition, ErrNotAssigned}
		}
		// A deleted topic needs no offset. A denied one fails the commit, unless only the pattern selected it.
		subscribed := view.topicByID(c.id.Topic) != nil || s.named(c) && view.isDenied(c.Topic)
		if (offset != c.committed || c.passedOver) && subscribed {
			changed = append(changed, &cursor{TopicPartition: c.TopicPartition, id: c.id, next: AtOffset(offset), history: c.historyBefore(offset)})
			c.committed = -1 // unknown if the request fails
		}
		c.passedOver = !subscribed
		if c.next.value < c.rewoundFrom && offset > c.next.value {
			return identity, nil, &PartitionError{c.TopicPartition, errPastRewind}
		}
		passesInput = passesInput || c.polled && offset > c.firstPolled
	}
	s.lastCommit = time.Now()
	identity, lost := s.member.identity()
	switch {
	case len(changed) == 0:
	case lost:
		err = ErrFenced
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case passesInput:
		err = ledgers.check(&s.input)
	}
	return identity, changed, err
}

// noteRequestedCommit also confirms the records before the offsets, and no others.
func (s *Consumer) noteRequestedCommit(targets commitTargets) {
	for c, offset := range targets {
		if c.unconfirmed {
			c.firstUnconfirmed = offset
		}
	}
	s.noteCommitted(targets)
}

func (s *Consumer) noteCommitted(targets commitTargets) {
	transactional := len(s.input.links) > 0 && s.ending.outcome == nil
	for c, offset := range targets {
		c.committed, c.unstored = offset, false
		s.noteGroupOffset(c, offset)
		if c.next.kind == atCommitted { // its lookup may have found the offset before this one
			c.lookup = nil
		}
		if transactional && c.polled && offset > c.firstPolled { // the ledgers have allowed it, so it is no longer pending
			c.polled, c.firstPolled = offset < c.next.value, offset
		}
	}
	if !slices.ContainsFunc(s.cursors, func(c *cursor) bool { return c.polled && c.committed < c.next.value }) {
		s.input.clear()
	}
}

// commitInClose first lets the commits of other goroutines finish, because they confirm records. It logs a failure,
// because Close is usually deferred.
func (s *Consumer) commitInClose(ctx context.Context) (err error) {
	s.unlocked(func() {
		if !s.config.ManualCommit {
			err = s.commit(ctx, func(ctx context.Context) error {
				return s.commitWithinLog(ctx, s.confirmedPositions, s.noteRequestedCommit)
			})
		} else if s.committing.acquire(ctx) == nil {
			s.committing.release()
		}
	})
	if err != nil {
		s.client.log.warn("cannot commit offsets on close; the group will repeat records", "group", s.config.Group, "error", err)
	}
	return err
}

// confirmedPositions leaves out the unconfirmed records. A Seek can move the offsets back, but not past them.
func (s *Consumer) confirmedPositions() commitTargets {
	targets := s.positionsToCommit(false)
	for _, c := range s.unconfirmed {
		if next, ok := targets[c]; ok {
			targets[c] = min(next, c.firstUnconfirmed)
		}
	}
	return targets
}

// positionsToCommit returns the known positions. withSkipped includes those that ErrOffsetOutOfRange has moved since
// the last confirmation.
func (s *Consumer) positionsToCommit(withSkipped bool) commitTargets {
	targets := make(commitTargets, len(s.cursors))
	for _, c := range s.cursors {
		if c.resolved() && !c.unannounced && (withSkipped || !c.skipped) {
			targets[c] = c.next.value
		}
	}
	return targets
}

// confirmAll confirms the records, and the skips that Poll has reported.
func (s *Consumer) confirmAll() {
	for _, c := range s.unconfirmed {
		c.unconfirmed = false
	}
	s.unconfirmed = s.unconfirmed[:0]
	if s.hasSkipped && len(s.errs) == 0 {
		s.hasSkipped = false
		for _, c := range s.cursors {
			c.skipped = false
		}
	}
}
