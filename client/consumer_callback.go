package client

// The application hears of a partition that comes before Poll reads it. It hears of one that goes while the member still
// owns it: after the automatic commit, and before the heartbeat that releases it.
//
// A callback runs on a goroutine of its own while Poll or Close waits, so that they can keep their timeouts if it hangs.
// The consumer's state is unlocked meanwhile. Until the callback has returned, Poll returns no records and starts no
// other callback, and the time counts towards MaxPollInterval.

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

// callbackGrace is how long a callback or handler may take to return once its context has ended.
const callbackGrace = 100 * time.Millisecond

// PartitionsFunc is the type of ConsumerConfig.OnAssigned, OnRevoked and OnLost. Poll or Close waits for it, and it may
// call the consumer's other methods. If it panics or outlasts its context, Poll or Close returns an error.
type PartitionsFunc func(ctx context.Context, consumer *Consumer, partitions []TopicPartition)

var (
	errInCallback = fmt.Errorf("%w: OnAssigned, OnRevoked and OnLost cannot call Poll or Close", ErrInvalidRequest)
	errPanic      = errors.New("panic")
)

// runningCallback is a callback whose end the consumer has not seen yet.
type runningCallback struct {
	name string
	done <-chan error
	then func(error) // applies its result to the consumer
}

// startGuarded runs the application's code on a new goroutine. A panic or runtime.Goexit becomes its result.
func startGuarded(run func() error) <-chan error {
	done := make(chan error, 1)
	go func() {
		returned := false
		defer func() {
			if !returned {
				done <- fmt.Errorf("%w\n%s", panicError(recover()), debug.Stack())
			}
		}()
		done <- run()
		returned = true
	}()
	return done
}

// awaitGuarded waits for a result until callbackGrace after ctx has ended.
func awaitGuarded(ctx context.Context, done <-chan error) (returned bool, err error) {
	select {
	case err := <-done:
		return true, err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return true, err
	case <-time.After(callbackGrace):
		return false, nil
	}
}

func (s *Consumer) calledByCallback() bool {
	id := s.callbackGoroutine.Load()
	return id != nil && *id == goroutineID()
}

// runCallback calls back, and then calls then, which is left to a later awaitCallback if ctx ends first.
func (s *Consumer) runCallback(ctx context.Context, name string, callback PartitionsFunc, cursors []*cursor, then func(error)) error {
	if callback == nil || len(cursors) == 0 {
		then(nil)
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.config.MaxPollInterval, ErrTimeout)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	partitions := partitionsOf(cursors)
	s.callback = &runningCallback{name: name, then: then, done: startGuarded(func() error {
		s.callbackGoroutine.Store(new(goroutineID()))
		defer s.callbackGoroutine.Store(nil)
		callback(ctx, s, partitions)
		return nil
	})}
	return s.awaitCallback(ctx)
}

// awaitCallback returns an error only if a callback is still running. A panic goes to s.errs.
func (s *Consumer) awaitCallback(ctx context.Context) (err error) {
	running, returned := s.callback, false
	if running == nil {
		return nil
	}
	s.unlocked(func() { returned, err = awaitGuarded(ctx, running.done) })
	if !returned {
		return fmt.Errorf("%s has not returned: %w", running.name, context.Cause(ctx))
	}
	s.callback = nil
	if err != nil {
		s.client.log.warn("consumer callback panicked", "group", s.config.Group, "callback", running.name, "error", err)
		s.errs = append(s.errs, fmt.Errorf("%s: %w", running.name, err))
	}
	running.then(err)
	return nil
}

// awaitOverdueCallback waits for a callback that an earlier Poll has given up on.
func (s *Consumer) awaitOverdueCallback(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, s.config.MaxPollInterval, ErrTimeout)
	defer cancel()
	defer context.AfterFunc(s.open, cancel)()
	s.inbox.invalidate()
	return s.awaitCallback(ctx)
}

// inPoll runs a callback with a context that ignores the deadline of Poll. That only bounds the wait for records, and
// must not fail the callback's commit.
func (s *Consumer) inPoll(polling context.Context, run func(context.Context) error) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(polling))
	defer cancel()
	cancelLater := func() {
		pacing.Sleep(ctx, closeGrace)
		cancel()
	}
	defer context.AfterFunc(s.open, cancelLater)()
	defer context.AfterFunc(polling, func() {
		if errors.Is(polling.Err(), context.Canceled) {
			cancelLater()
		}
	})()
	s.member.polls.Add(1)
	defer s.member.polls.Add(1)
	return run(ctx)
}

// announceAssigned calls OnAssigned. After a panic the partitions stay unread, and it is called again a second later.
func (s *Consumer) announceAssigned(polling context.Context) error {
	fresh := s.cursorsWhere(func(c *cursor) bool { return c.unannounced })
	if len(fresh) == 0 || len(s.errs) > 0 || time.Now().Before(s.announceAt) {
		return nil
	}
	if s.member.losesPartitions() { // as after a slow OnRevoked; the next reconcile revokes them first
		return nil
	}
	return s.inPoll(polling, func(ctx context.Context) error {
		return s.runCallback(ctx, "OnAssigned", s.config.OnAssigned, fresh, func(err error) {
			for _, c := range fresh {
				c.unannounced = err != nil
			}
			if err != nil {
				s.announceAt = time.Now().Add(time.Second)
			}
		})
	})
}

// revokeInPoll announces the partitions that an update takes away, and then applies it.
func (s *Consumer) revokeInPoll(polling context.Context, update assignmentUpdate) error {
	kept := make(map[wire.Partition]bool, len(update.target))
	for _, id := range update.target {
		kept[id] = true
	}
	revoked := s.cursorsWhere(func(c *cursor) bool { return !kept[c.id] })
	return s.inPoll(polling, func(ctx context.Context) error {
		return s.announceRevoked(ctx, revoked, update.lost, func(error) {
			_ = s.followTransaction() // Poll reports one that the callback has failed to end
			s.applyUpdate(update)
		})
	})
}

// revokeInClose announces all partitions. It first moves them back before the unconfirmed records, so that a callback
// that calls Commit skips nothing when Close follows an error or a panic.
func (s *Consumer) revokeInClose(ctx context.Context) error {
	if s.config.OnRevoked == nil && s.config.OnLost == nil {
		return nil
	}
	_ = s.followTransaction() // if its outcome is still open, its records count as unconfirmed
	for _, c := range s.unconfirmed {
		if c.polled && c.resolved() && c.firstUnconfirmed < c.next.value {
			c.next.value = c.firstUnconfirmed
			s.lostPolled = true // an open transaction may hold the output of those records, so it must not commit
		}
	}
	s.rewoundForClose = true
	_, lost := s.member.identity()
	var panicked error
	err := s.announceRevoked(ctx, s.cursors, lost || s.ctx.Err() != nil, func(err error) { panicked = err })
	return errors.Join(err, panicked)
}

func (s *Consumer) announceRevoked(ctx context.Context, cursors []*cursor, lost bool, then func(error)) error {
	if lost && s.config.OnLost != nil {
		return s.runCallback(ctx, "OnLost", s.config.OnLost, cursors, then)
	}
	return s.runCallback(ctx, "OnRevoked", s.config.OnRevoked, cursors, then)
}
