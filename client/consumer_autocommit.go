package client

// Poll starts automatic commits, one at a time, and waits for one only before a revocation. Such a commit chooses its
// offsets when it gets its turn, so it never undoes a commit of the application. With ManualCommit it stores only starts.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

const autoCommitInterval = 5 * time.Second

// autoCommit is one attempt at an automatic commit.
type autoCommit struct {
	done chan struct{} // err is set
	err  error
}

func (a *autoCommit) ended() bool { return isClosed(a.done) }

// awaitsCommit reports whether only the commit of its start keeps a cursor from being read.
func (c *cursor) awaitsCommit() bool { return c.unstored && c.resolved() }

func (s *Consumer) commitIfDue(now time.Time) {
	if s.member == nil || s.autoCommit != nil {
		return
	}
	periodic := !s.config.ManualCommit && now.Sub(s.lastCommit) >= autoCommitInterval
	if periodic || slices.ContainsFunc(s.cursors, (*cursor).awaitsCommit) {
		s.startAutoCommit()
	}
}

func (s *Consumer) startAutoCommit() {
	attempt := &autoCommit{done: make(chan struct{})}
	s.autoCommit, s.lastCommit = attempt, time.Now()
	go func() {
		defer s.inbox.invalidate()
		defer close(attempt.done)
		if attempt.err = s.committing.acquire(s.open); attempt.err == nil {
			defer s.committing.release()
			attempt.err = s.commitWithinLog(s.ctx, s.autoCommitTargets, s.noteCommitted)
		}
	}()
}

func (s *Consumer) autoCommitTargets() commitTargets {
	targets := commitTargets{}
	if !s.config.ManualCommit {
		targets = s.confirmedPositions()
	}
	for _, c := range s.cursorsWhere((*cursor).awaitsCommit) {
		targets[c] = c.next.value
	}
	return targets
}

// finishAutoCommit takes the result of the attempt, which has ended. It returns an error that is worth a retry, and has
// Poll report any other.
func (s *Consumer) finishAutoCommit() error {
	err, now := s.autoCommit.err, time.Now()
	s.autoCommit = nil
	if err == nil {
		s.commitStall = stallTimer{}
		return nil
	}
	if s.commitStall.failed(now, s.client.config.BrokerTimeout) {
		s.client.log.warn("cannot commit offsets; still trying", "group", s.config.Group, "error", err)
	}
	for _, c := range s.cursorsWhere((*cursor).awaitsCommit) { // the group's offsets tell which starts were stored
		c.next, c.unstored = Position{kind: atCommitted}, false
		s.retryLater(c, now, err)
	}
	if retriable(err) || errors.Is(err, ErrFenced) {
		return err
	}
	s.errs = append(s.errs, fmt.Errorf("cannot commit offsets of group %q: %w", s.config.Group, err))
	return nil // repeating it would only hold up the group
}

// commitBeforeRevoking makes one attempt. If Poll's context ends first, the next Poll waits for the same attempt, and
// then has nothing left to send.
func (s *Consumer) commitBeforeRevoking(polling context.Context) (err error) {
	if s.handoverErr != nil && time.Now().Before(s.retryAt) { // the end of each attempt causes a reconcile
		return s.handoverErr
	}
	defer func() {
		s.handoverErr = nil
		if s.autoCommit == nil { // otherwise err is that of Poll's context
			s.handoverErr = err
		}
	}()
	if earlier := s.autoCommit; earlier != nil {
		if err := s.awaitAutoCommit(polling); err != nil || earlier.err != nil {
			return err
		}
	}
	s.startAutoCommit()
	return s.awaitAutoCommit(polling)
}

func (s *Consumer) awaitAutoCommit(polling context.Context) error {
	attempt := s.autoCommit
	s.unlocked(func() {
		select {
		case <-attempt.done:
		case <-polling.Done():
		case <-s.open.Done():
		}
	})
	if !attempt.ended() {
		return cmp.Or(context.Cause(polling), ErrClosed)
	}
	return s.finishAutoCommit()
}
