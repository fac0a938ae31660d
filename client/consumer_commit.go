package client

// A record that Poll has returned is unconfirmed until the application calls Poll again or commits it. Automatic
// commits happen inside Poll, where everything is confirmed, and in Close, which stops before the first unconfirmed
// record of each partition. A deferred Close after an error or a panic therefore skips nothing.
//
// Commits take turns, and each keeps its turn while it retries. A broker serves the requests of a connection
// concurrently, so a commit also waits for the response to one whose caller has given up.

import (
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
	})
}

// CommitOffsets stores, for assigned partitions, the offset of the next record that the group has to process. Without
// ManualCommit, the next Poll still confirms the remaining records. If a partition is not assigned, nothing is committed.
//
// Any goroutine may call it, also during Poll. Commits take effect in the order of the calls.
func (s *Consumer) CommitOffsets(ctx context.Context, offsets map[TopicPartition]int64) error {
	return s.commitChosen(ctx, func() (commitTargets, error) {
		targets := make(commitTargets, len(offsets))
		for _, c := range s.cursors {
			offset, ok := offsets[c.TopicPartition]
			if ok && c.recreated && (!c.resolved() || offset > c.next.value) {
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
	})
}

func (s *Consumer) commitChosen(ctx context.Context, choose func() (commitTargets, error)) error {
	if s.member == nil {
		return errCommitWithoutGroup
	}
	if s.ctx.Err() != nil {
		return ErrClosed
	}
	if err := s.state.acquire(ctx); err != nil {
		return err
	}
	targets, err := choose()
	s.state.release()
	if err != nil {
		return err
	}
	return s.commit(ctx, targets)
}

// commit waits for its turn and retries. REQUIRES: s.state is not held.
func (s *Consumer) commit(ctx context.Context, targets commitTargets) error {
	ctx, cancel := context.WithTimeoutCause(ctx, s.client.config.RetryTimeout+callbackGrace, ErrTimeout) // retry ends first, and names the cause
	defer cancel()
	if err := s.committing.acquire(ctx); err != nil {
		return err
	}
	defer s.committing.release()
	return s.client.retry(ctx, func(ctx context.Context) error { return s.commitOnce(ctx, targets) })
}

// commitOnce makes one attempt. REQUIRES: s.committing is held, and s.state is not.
func (s *Consumer) commitOnce(ctx context.Context, targets commitTargets) error {
	if err := s.commitInFlight.acquire(ctx); err != nil {
		return err
	}
	identity, changed, err := s.prepareCommit(ctx, targets)
	if err == nil && len(changed) > 0 {
		err = s.sendCommit(ctx, identity, changed)
	} else {
		s.commitInFlight.release()
	}
	if err != nil {
		s.client.counters.commitFailures.Add(1)
		return err
	}
	if s.state.acquire(ctx) == nil { // otherwise the next commit repeats these offsets
		defer s.state.release()
		s.noteCommitted(targets)
	}
	return nil
}

// prepareCommit returns copies of the cursors that have to be sent.
func (s *Consumer) prepareCommit(ctx context.Context, targets commitTargets) (identity wire.Member, changed []*cursor, err error) {
	if err := s.state.acquire(ctx); err != nil {
		return identity, nil, err
	}
	defer s.state.release()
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
		if offset != c.committed && subscribed {
			changed = append(changed, &cursor{TopicPartition: c.TopicPartition, id: c.id, next: AtOffset(offset), history: c.historyBefore(offset)})
			c.committed = -1 // unknown if the request fails
		}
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
		err = ledgers.check(&s.input, nil)
	}
	return identity, changed, err
}

// sendCommit releases s.commitInFlight when the response arrives, which may be after it has returned.
func (s *Consumer) sendCommit(ctx context.Context, identity wire.Member, cursors []*cursor) error {
	done := make(chan error, 1)
	go func() {
		defer s.commitInFlight.release()
		ctx, cancel := context.WithTimeoutCause(s.ctx, s.client.config.RetryTimeout, ErrTimeout)
		defer cancel()
		done <- s.member.coordinator.exchangeOffsets(ctx, wire.KindCommit, identity, cursors, func(*cursor, int64) {})
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *Consumer) noteCommitted(targets commitTargets) {
	transactional := len(s.input.links) > 0 && s.ending.outcome == nil
	for c, offset := range targets {
		c.committed = offset
		s.noteGroupOffset(c, offset)
		if c.unconfirmed {
			c.firstUnconfirmed = offset
		}
		if transactional && c.polled && offset > c.firstPolled { // the ledgers have allowed it, so it is no longer pending
			c.polled, c.firstPolled = offset < c.next.value, offset
		}
	}
	if !slices.ContainsFunc(s.cursors, func(c *cursor) bool { return c.polled && c.committed < c.next.value }) {
		s.input.clear()
	}
}

// commitInPoll makes one attempt at an automatic commit. Unless it is needed, it does not wait for another commit.
func (s *Consumer) commitInPoll(ctx context.Context, needed bool) (err error) {
	targets := s.positionsToCommit(false)
	s.unlocked(func() {
		if needed {
			err = s.committing.acquire(ctx)
		} else if !s.committing.tryAcquire() {
			return
		}
		if err == nil {
			defer s.committing.release()
			err = s.commitOnce(ctx, targets)
		}
	})
	switch {
	case err == nil:
		s.commitStall = stallTimer{}
	case s.commitStall.failed(time.Now(), s.client.config.BrokerTimeout):
		s.client.log.warn("cannot commit offsets; still trying", "group", s.config.Group, "error", err)
	}
	return err
}

// commitInClose leaves out the unconfirmed records. A Seek can move the offsets back, but not past them. It also logs
// a failure, because Close is usually deferred.
func (s *Consumer) commitInClose(ctx context.Context) (err error) {
	if s.config.ManualCommit {
		return nil
	}
	targets := s.positionsToCommit(false)
	for _, c := range s.unconfirmed {
		if next, ok := targets[c]; ok {
			targets[c] = min(next, c.firstUnconfirmed)
		}
	}
	s.unlocked(func() { err = s.commit(ctx, targets) })
	if err != nil {
		s.client.log.warn("cannot commit offsets on close; the group will repeat records", "group", s.config.Group, "error", err)
	}
	return err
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
