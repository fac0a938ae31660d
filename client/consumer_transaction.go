package client

// A consumer's part in a transaction. From the first call that names the consumer until the outcome is known, Poll
// returns no records. A commit then clears the pending input, and an abort rewinds the consumer to its start.

import (
	"context"
	"fmt"
	"time"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

var (
	errPollWhileEnding = fmt.Errorf("%w: cannot poll after a failed commit or abort: repeat AbortTransaction, or close the producer", ErrTransactionState)

	errEndingElsewhere = fmt.Errorf("%w: cannot commit a consumer whose transaction with another producer has not ended: pass it to AbortTransaction", ErrTransactionState)
)

// participation is the state of a consumer whose transaction is being ended.
type participation struct {
	outcome  *outcome // nil if there is no such transaction
	sent     bool     // the transaction may hold the consumer's offsets
	stored   bool     // it holds all of them
	tooLate  bool     // an abort has named the consumer, whose input was polled after the transaction was sealed
	reported bool     // Poll has returned errPollWhileEnding
}

// join makes the consumer follow a transaction. If the outcome of an earlier one is unknown, only an abort may take over.
func (s *Consumer) join(ctx context.Context, own *ledger, o *outcome, aborting bool) error {
	if err := s.state.acquire(ctx); err != nil {
		return err
	}
	defer s.state.release()
	s.input.link(s.client, own)
	if o == nil {
		return nil
	}
	if aborting && s.input.first != 0 {
		own.noteRewinding(s.input.trace)
	}
	if earlier := s.ending.outcome; earlier != nil && earlier != o {
		switch state := earlier.state(); {
		case state == outcomeCommitted:
			s.endTransaction(state)
		case state == outcomeAborted: // the application may have repeated the output, which the ledgers tell
		case aborting:
			s.endTransaction(outcomeUnknown)
		default:
			return errEndingElsewhere
		}
	}
	if s.ending.outcome != o {
		s.ending = participation{outcome: o}
	}
	s.ending.tooLate = s.ending.tooLate || aborting && s.input.first > o.sealed
	return nil
}

// followTransaction keeps Poll from passing records whose transaction may still be aborted.
func (s *Consumer) followTransaction() error {
	if s.ending.outcome == nil {
		return nil
	}
	state := s.ending.outcome.state()
	if state == outcomeOpen {
		return errPollWhileEnding
	}
	s.endTransaction(state)
	return nil
}

// awaitTransaction is followTransaction for Poll. It delays a repeated error, so that a loop that ignores it does not spin.
func (s *Consumer) awaitTransaction(ctx context.Context) error {
	err := s.followTransaction()
	if err != nil && s.ending.reported {
		s.unlocked(func() { pacing.Sleep(ctx, 100*time.Millisecond) })
		err = s.followTransaction()
	}
	s.ending.reported = err != nil
	return err
}

// sendOffsets adds the consumer's progress to a transaction and reports whether there was any.
func (s *Consumer) sendOffsets(ctx context.Context, id wire.Transaction, own *ledger) (sent bool, err error) {
	if err := s.state.acquire(ctx); err != nil {
		return false, err
	}
	defer s.state.release()
	if err := s.checkInTransaction(ctx, own); err != nil {
		return false, err
	}
	if s.lostPolled { // the new owner processes those records again
		return false, ErrFenced
	}
	view := s.client.metadata.current.Load()
	cursors := s.cursorsWhere(func(c *cursor) bool {
		return c.resolved() && (c.polled || c.sought && view.topicByID(c.id.Topic) != nil)
	})
	if len(cursors) == 0 {
		s.ending.stored = true
		return false, nil
	}
	s.ending.sent = true
	unchecked := commitTargets{}
	for _, c := range cursors {
		if c.mayBePastEnd(c.next.value) {
			unchecked[c] = c.next.value
		}
		c.committed, c.sentOffset = -1, c.next.value
	}
	request := &wire.TxnCommit{Transaction: id, Offsets: wire.GroupOffsets{Positions: positionsOf(cursors)}}
	s.unlocked(func() {
		err = s.client.retry(ctx, func(ctx context.Context) error {
			var lost bool
			if request.Offsets.Member, lost = s.member.identity(); lost {
				return ErrFenced
			}
			if err := s.checkInputExists(cursors); err != nil {
				return err
			}
			if err := s.checkEnds(ctx, unchecked); err != nil {
				return err
			}
			var response wire.Positions
			if err := s.member.coordinator.call(ctx, wire.KindTxnCommit, request, &response); err != nil {
				return err
			}
			return applyPositions(cursors, &response, func(*cursor, int64) {})
		})
	})
	s.ending.stored = err == nil
	return true, err
}

// checkInputExists fails a transaction whose offsets the group would never accept. A member loses the partitions of a
// deleted topic, so the error is also that of a rebalance.
func (s *Consumer) checkInputExists(cursors []*cursor) error {
	view := s.client.metadata.current.Load()
	for _, c := range cursors {
		switch {
		case view.topicByID(c.id.Topic) != nil:
		case view.isDenied(c.Topic):
			return &PartitionError{c.TopicPartition, ErrDenied}
		default:
			return &PartitionError{c.TopicPartition, fmt.Errorf("%w: %w", ErrFenced, ErrUnknownTopic)}
		}
	}
	return nil
}

// endTransaction applies an outcome. If it is unknown, the group's offsets will tell whether to repeat the input.
func (s *Consumer) endTransaction(state outcomeState) {
	ended := s.ending
	s.ending = participation{}
	if state == outcomeCommitted && !ended.stored { // committed without this consumer
		if !ended.tooLate {
			return // its input stays pending
		}
		state = outcomeAborted // the transaction has no output for it, and the application expects it again
	}
	if state != outcomeCommitted {
		ledgers.noteRewind(&s.input, ended.outcome.sealed)
	}
	s.lostPolled = false
	s.input.clear()
	for _, c := range s.cursors {
		if c.polled && state != outcomeCommitted {
			c.rewoundFrom = max(c.rewoundFrom, c.next.value)
			c.moveTo(c.firstPolled)
			c.feed, c.skipped = nil, false
			if state == outcomeUnknown && ended.sent {
				c.next, c.inDoubt = Position{kind: atCommitted}, true
			}
			s.inbox.invalidate()
		}
		c.polled = false
		if state == outcomeCommitted && ended.sent && c.next.value == c.sentOffset {
			c.sought = false
		}
		if state == outcomeCommitted && c.resolved() && c.next.value >= c.rewoundFrom {
			c.rewoundFrom = 0
		}
	}
}
