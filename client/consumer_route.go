package client

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	wire "ringlog/internal/nativewire"
)

// followerBackoff is how long a partition is read from its leader after a follower has failed.
const followerBackoff = 5 * time.Second

// route says which broker a cursor reads from.
//
//	unchecked ──▶ checking ──▶ leader ── redirected ──▶ follower
//
// The check compares the cursor's history with the leader's log. It holds for one leader epoch, and brokers drop the
// partition from a subscription when that epoch ends. Any error, or another leader, makes the route unchecked again.
type route struct {
	state    routeState
	leader   string      // that was asked
	check    *epochCheck // while checking
	index    int         // in check
	follower int32
	wire.Source
}

type routeState uint8

const (
	routeUnchecked routeState = iota
	routeChecking
	routeLeader
	routeFollower
)

// epochCheck is one EpochEnd request. Poll does not wait for it, so that a silent leader delays no other partition.
type epochCheck struct {
	done     atomic.Bool // the other fields are set
	response wire.EpochEnds
	err      error
}

func (s *Consumer) startCheck(leader string, cursors []*cursor) error {
	conn, err := s.conns.get(leader)
	if err != nil {
		return err
	}
	request, check := &wire.EpochEndRequest{Partitions: make([]wire.PartitionEpoch, len(cursors))}, new(epochCheck)
	for i, c := range cursors {
		request.Partitions[i] = wire.PartitionEpoch{Partition: c.id, Epoch: c.history.latest()}
	}
	if _, err := conn.enqueue(wire.KindEpochEnd, request, func(body []byte, err error) {
		if err == nil {
			err = new(wire.Codec).Decode(body, &check.response)
		}
		if got := len(check.response.Ends); err == nil && got != len(request.Partitions) {
			err = fmt.Errorf("%w: %d epochs for %d partitions", wire.ErrMalformed, got, len(request.Partitions))
		}
		check.err = err
		check.done.Store(true)
		s.inbox.invalidate()
	}); err != nil {
		return err
	}
	conn.flush()
	for i, c := range cursors {
		c.route = route{state: routeChecking, leader: leader, check: check, index: i}
	}
	return nil
}

// updateRoute applies the metadata and the result of a check, and returns the address that c has to use next.
func (s *Consumer) updateRoute(c *cursor, now time.Time) string {
	r, leader := &c.route, s.view.leader(c.id)
	switch {
	case r.leader != leader:
		c.route, c.feed = route{}, nil
	case r.state == routeChecking && r.check.done.Load():
		s.finishCheck(c)
	case r.state == routeFollower && s.view.brokers[r.follower] == "":
		s.retryLater(c, now, errNoAddress)
	}
	var noRedirect uint8
	if now.Before(c.leaderUntil) {
		noRedirect = 1
	}
	if r.NoRedirect != noRedirect {
		r.NoRedirect, c.feed = noRedirect, nil
	}
	if r.state == routeFollower {
		return s.view.brokers[r.follower]
	}
	return leader
}

func (s *Consumer) finishCheck(c *cursor) {
	check := c.route.check
	if check.err != nil {
		s.suspend(c, check.err)
		return
	}
	end := check.response.Ends[c.route.index]
	if end.Code != 0 {
		s.suspend(c, end.Code)
		return
	}
	if kept, lostFrom := c.history.upTo(end.LeaderEpoch, c.next.value); lostFrom < c.next.value {
		s.followOlderLeader(c, kept, lostFrom)
		return
	}
	c.olderLeader = stallTimer{}
	c.route.state, c.route.check, c.route.LeaderEpoch = routeLeader, nil, end.LeaderEpoch
	if shared := c.history.sharedUntil(c.next.value, end); shared < c.next.value {
		s.diverge(c, shared)
		c.history.note(end.Epoch, shared)
	}
}

func (s *Consumer) diverge(c *cursor, shared int64) {
	s.errs = append(s.errs, &PartitionError{c.TopicPartition, &DivergenceError{Offset: shared, Position: c.next.value}})
	c.moveTo(shared)
	c.readUntil = min(c.readUntil, shared)
	c.firstPolled, c.rewoundFrom = min(c.firstPolled, shared), 0
}

// followOlderLeader handles a leader whose epoch is below that of records that were read. It may not have heard of its
// successors yet. If it stays that way, the cluster was restored to a time before those records.
func (s *Consumer) followOlderLeader(c *cursor, kept epochHistory, lostFrom int64) {
	if c.olderLeader.failed(time.Now(), s.client.config.BrokerTimeout) {
		s.diverge(c, lostFrom)
		c.history = kept // for the next check
	}
	s.suspend(c, wire.CodeNotLeader)
}

// redirect moves a cursor to the follower that its leader has named.
func (s *Consumer) redirect(c *cursor, follower int32) {
	c.route.state, c.route.follower, c.feed = routeFollower, follower, nil
	s.inbox.invalidate()
}

// retryLater takes a cursor off its broker after a failure. An error that Poll reports adds a second to the delay.
func (s *Consumer) retryLater(c *cursor, now time.Time, err error) {
	delay := c.retries.next(s.view, now, err)
	if c.route.state == routeFollower {
		c.leaderUntil = now.Add(followerBackoff)
	} else if isReported(err) && !errors.Is(err, ErrOffsetOutOfRange) {
		delay += time.Second
	}
	// Partitions that fail together retry together, because each retry replaces the subscription on their broker.
	if shared := s.sharedRetryAt.Sub(now); shared < delay/2 || shared > delay*3/2 {
		s.sharedRetryAt = now.Add(delay)
	}
	c.route, c.feed, c.retryAt, c.lastErr = route{}, nil, s.sharedRetryAt, err
	s.client.metadata.invalidate()
}

// isReported tells the errors of a partition that Poll returns from those that it only retries.
func isReported(err error) bool { return !retriable(err) || errors.Is(err, ErrStorage) }

// backsOff reports whether a cursor waits for a retry. A change of the metadata ends the wait.
func (s *Consumer) backsOff(c *cursor, now time.Time) bool {
	return now.Before(c.retryAt) && (isReported(c.lastErr) || !c.retries.outdated(s.view))
}
