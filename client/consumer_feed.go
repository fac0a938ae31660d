package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	wire "ringlog/internal/nativewire"
)

// feed is a consumer's subscription on one broker.
type feed struct {
	conn     *conn
	id       uint32
	cursors  []*cursor // in request order
	consumed int       // bytes not yet returned as credit
}

// inbox passes pushed frames and events from other goroutines to Poll. Credit bounds the frames.
type inbox struct {
	wake  signal
	stale atomic.Bool // Poll has to reconcile

	mu     sync.Mutex
	frames []*frame
	taken  int
}

func (b *inbox) invalidate() {
	b.stale.Store(true)
	b.wake.notify()
}

func (b *inbox) onPush(f *frame) {
	switch {
	case f == nil:
		b.invalidate()
	case f.Kind != wire.KindRecords || len(f.body) == 0:
		f.release()
	default:
		b.mu.Lock()
		b.frames = append(b.frames, f)
		b.mu.Unlock()
		b.wake.notify()
	}
}

// take returns the oldest frame, or nil.
func (b *inbox) take() *frame {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.frames) == 0 {
		return nil
	}
	f := b.frames[b.taken]
	if b.taken++; b.taken > len(b.frames)/2 {
		b.frames, b.taken = slices.Delete(b.frames, 0, b.taken), 0
	}
	return f
}

// subscribe replaces each subscription whose partitions have changed. Frames of the old one are discarded.
func (s *Consumer) subscribe(now time.Time) (err error) {
	wanted := map[string][]*cursor{}
	for address, f := range s.feeds {
		if !f.conn.failed() {
			wanted[address] = nil
			continue
		}
		delete(s.feeds, address)
		for _, c := range f.cursors {
			if c.feed == f {
				s.retryLater(c, now, context.Cause(f.conn.ctx))
			}
		}
	}
	unchecked := map[string][]*cursor{} // by leader
	for _, c := range s.cursors {
		if c.paused || c.unannounced {
			continue
		}
		switch address := s.updateRoute(c, now); {
		case s.backsOff(c, now) || !c.resolved() || c.unstored || c.route.state == routeChecking:
		case c.route.state == routeUnchecked:
			unchecked[address] = append(unchecked[address], c)
		default:
			wanted[address] = append(wanted[address], c)
		}
	}
	for leader, cursors := range unchecked {
		err = cmp.Or(s.startCheck(leader, cursors), err)
	}
	for address, cursors := range wanted {
		if !s.feeds[address].delivers(cursors) {
			err = cmp.Or(s.openFeed(address, cursors), err)
		}
	}
	return err
}

// delivers reports whether f carries exactly these cursors.
func (f *feed) delivers(cursors []*cursor) bool {
	return f != nil && len(f.cursors) == len(cursors) && !slices.ContainsFunc(cursors, func(c *cursor) bool { return c.feed != f })
}

func (s *Consumer) openFeed(address string, cursors []*cursor) error {
	for _, c := range cursors {
		c.feed = nil
	}
	conn, err := s.conns.get(address)
	if err != nil {
		return err
	}
	f := &feed{conn: conn, cursors: cursors}
	request := &wire.SubscribeV2{Rack: s.config.Rack, Sources: make([]wire.Source, len(cursors))}
	request.Subscribe = wire.Subscribe{Isolation: s.client.config.isolation(), Credit: int32(s.config.PrefetchBytes), Positions: positionsOf(cursors)}
	for i, c := range cursors {
		request.Sources[i] = c.route.Source
	}
	respond := func(_ []byte, err error) {
		if err != nil {
			conn.fail(err)
		}
	}
	f.id, err = conn.enqueue(wire.KindSubscribeV2, request, respond)
	if errors.Is(err, ErrTooLarge) { // Subscribe takes fewer bytes per partition
		f.id, err = conn.enqueue(wire.KindSubscribe, &request.Subscribe, respond)
	}
	if err != nil {
		return err
	}
	conn.flush()
	s.feeds[address] = f
	for _, c := range cursors {
		c.feed = f
	}
	return nil
}

// suspend stops reading a partition after an error; reconcile subscribes it again later.
func (s *Consumer) suspend(c *cursor, err error) {
	fromFollower := c.route.state == routeFollower // only the leader's errors are final
	s.retryLater(c, time.Now(), err)
	s.inbox.invalidate()
	if fromFollower || !isReported(err) {
		return
	}
	err = &PartitionError{c.TopicPartition, fmt.Errorf("offset %d: %w", c.next.value, err)}
	if !errors.Is(err, ErrOffsetOutOfRange) {
		s.errs = append(s.errs, err)
		return
	}
	c.outOfRange, c.readUntil = err, 0
	if s.config.Start == Latest() {
		c.next = Position{atNearestEnd, c.next.value}
	} else {
		c.next = Earliest()
	}
}
