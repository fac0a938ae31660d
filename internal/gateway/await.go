package gateway

import (
	"context"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/internal/admission"
	"ringlog/internal/base/apistats"
	"ringlog/meta"
)

const cursorsMax = 1000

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
		if ready, err = s.firstReady(ctx, 0, topics, cursors); ready >= 0 || err != nil || wait == 0 {
			return err
		}
		waiting, stop := s.untilInputEnds(ctx)
		defer stop()
		if ready, err = s.firstReady(waiting, wait, topics, cursors); err != nil && s.inputEnded() {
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
