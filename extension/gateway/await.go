package gateway

import (
	"context"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/extension"
	"ringlog/internal/base/apistats"
	"ringlog/meta"
)

const (
	cursorsMax = 1000
	// cursorsAtOnce is how many reads any wait may have in progress. Each takes a goroutine.
	cursorsAtOnce = 16
	// extraCursorsMax bounds the further reads of all waits together.
	extraCursorsMax = 8192
)

// Await implements extension.Log.
func (s *session) Await(ctx context.Context, wait time.Duration, cursors ...extension.Cursor) (int, error) {
	ready := -1
	wait = min(max(wait, 0), readWaitMax)
	err := s.do(ctx, apistats.Fetch, wait+operationTimeout, func(ctx context.Context) error {
		topics, err := s.cursorTopics(cursors)
		if err != nil {
			return err
		}
		ctx, cancel := s.g.untilDrained(ctx)
		defer cancel()
		// The first pass does not wait, so it also serves a client that has finished sending.
		if ready, err = s.scanCursors(ctx, topics, cursors); ready >= 0 || err != nil || wait == 0 {
			return err
		}
		waiting, stop := s.untilInputEnds(ctx)
		defer stop()
		if ready, err = s.waitAtCursors(waiting, wait, topics, cursors); err != nil && s.inputEnded() {
			return errInputEnded
		}
		return err
	})
	return ready, err
}

// cursorTopics checks the cursors and returns the topic of each.
func (s *session) cursorTopics(cursors []extension.Cursor) (topics []*broker.Topic, err error) {
	if len(cursors) < 1 || len(cursors) > cursorsMax {
		return nil, fail(extension.ErrInvalid, "a wait takes 1 to %d partitions, not %d", cursorsMax, len(cursors))
	}
	for _, c := range cursors {
		topic, err := s.topic(meta.OpRead, c.Topic)
		if err != nil {
			return nil, err
		}
		if err := checkPartition(topic, c.Partition); err != nil {
			return nil, err
		}
		if c.Offset < 0 && c.Offset != extension.Earliest {
			return nil, fail(extension.ErrInvalid, "cannot wait at offset %d of %s-%d: give an offset or Earliest", c.Offset, c.Topic, c.Partition)
		}
		topics = append(topics, topic)
	}
	return topics, nil
}

// waitAtCursors waits at each cursor if the gateway has room for that many reads, and otherwise polls.
func (s *session) waitAtCursors(ctx context.Context, wait time.Duration, topics []*broker.Topic, cursors []extension.Cursor) (int, error) {
	if extra := int64(max(len(cursors)-cursorsAtOnce, 0)); s.g.extraCursors.TryAcquire(extra) {
		defer s.g.extraCursors.Release(extra)
		return s.firstReady(ctx, wait, topics, cursors)
	}
	for deadline := time.Now().Add(wait); time.Now().Before(deadline); {
		if err := s.g.sleep(ctx, min(pollPause, time.Until(deadline))); err != nil {
			return -1, err
		}
		if ready, err := s.scanCursors(ctx, topics, cursors); ready >= 0 || err != nil {
			return ready, err
		}
	}
	return -1, nil
}

// scanCursors is firstReady without a wait, for a few cursors at a time.
func (s *session) scanCursors(ctx context.Context, topics []*broker.Topic, cursors []extension.Cursor) (int, error) {
	for from := 0; from < len(cursors); from += cursorsAtOnce {
		to := min(from+cursorsAtOnce, len(cursors))
		ready, err := s.firstReady(ctx, 0, topics[from:to], cursors[from:to])
		if err != nil {
			return -1, err
		}
		if ready >= 0 {
			return from + ready, nil
		}
	}
	return -1, nil
}

// firstReady reads one record at each cursor concurrently, and ends at the first that it finds or the first error.
// Reading is what tells a record from an aborted one or a transaction marker.
func (s *session) firstReady(ctx context.Context, wait time.Duration, topics []*broker.Topic, cursors []extension.Cursor) (ready int, err error) {
	type outcome struct {
		index int
		found bool
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outcomes := make(chan outcome, len(cursors))
	for i, c := range cursors {
		go func() {
			var holding admission.Holding
			request := fetchRequest{Topic: topics[i].ID, Partition: c.Partition, Offset: c.Offset, Wait: wait, BytesMax: 1, Probe: s.conn != nil}
			page, err := s.readPage(ctx, topics[i], request, pageLimits{1, 1}, &holding, func(int) error { return nil })
			s.g.Memory.Give(&holding)
			outcomes <- outcome{i, len(page.Records) > 0, err}
		}()
	}
	ready = -1
	for range cursors { // no read outlives the operation
		switch o := <-outcomes; {
		case ready >= 0 || err != nil:
		case o.err != nil:
			err = o.err
			cancel()
		case o.found:
			ready = o.index
			cancel()
		}
	}
	return ready, err
}
