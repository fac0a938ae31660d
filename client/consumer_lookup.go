package client

// Poll starts the requests that find positions, and does not wait for them. A slow broker therefore delays only its own
// partitions, and a request outlasts the deadline of the Poll that started it. A cursor passes these steps, each of
// which a reconcile begins:
//
//	the group's offset ── none ──▶ the start's offset ──▶ its commit, unless the start is Earliest() ──▶ reading
//	  (coordinator)                   (leader)              (see consumer_commit.go)
//
// A lookup works on copies of the cursors. A cursor that is moved meanwhile forgets its lookup.

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// lookup is one attempt to find the positions of some cursors.
type lookup struct {
	leader string              // that was asked, unless the coordinator was
	copies map[*cursor]*cursor // by original

	done       atomic.Bool // the copies and the fields below are set
	err        error
	subscribed []*cursor // all offsets of the group, if a start has to be chosen
}

// lookUpPositions applies the lookups that have ended, and starts those that are due.
func (s *Consumer) lookUpPositions(now time.Time) {
	var atCoordinator []*cursor
	atLeader := map[string][]*cursor{}
	for _, c := range s.cursors {
		if c.lookup != nil && c.lookup.done.Load() {
			s.finishLookup(c, now)
		}
		if c.resolved() || s.backsOff(c, now) {
			continue
		}
		if c.next.kind == atCommitted {
			if c.lookup == nil {
				atCoordinator = append(atCoordinator, c)
			}
		} else if leader := s.view.leader(c.id); c.lookup == nil || c.lookup.leader != leader {
			atLeader[leader] = append(atLeader[leader], c)
		}
	}
	if len(atCoordinator) > 0 {
		s.startLookup(new(lookup), atCoordinator, s.fetchCommitted)
	}
	for leader, cursors := range atLeader {
		s.startLookup(&lookup{leader: leader}, cursors, func(ctx context.Context, _ *lookup, copies []*cursor) error {
			return s.client.resolveAt(ctx, leader, s.client.config.isolation(), copies)
		})
	}
}

func (s *Consumer) startLookup(l *lookup, cursors []*cursor, run func(context.Context, *lookup, []*cursor) error) {
	l.copies = make(map[*cursor]*cursor, len(cursors))
	copies := make([]*cursor, len(cursors))
	for i, c := range cursors {
		copies[i] = &cursor{TopicPartition: c.TopicPartition, id: c.id, next: c.next}
		c.lookup, l.copies[c] = l, copies[i]
	}
	go func() {
		l.err = run(s.open, l, copies)
		l.done.Store(true)
		s.inbox.invalidate()
	}()
}

// fetchCommitted runs on the lookup's goroutine.
func (s *Consumer) fetchCommitted(ctx context.Context, l *lookup, copies []*cursor) error {
	err := s.member.coordinator.fetchOffsets(ctx, copies)
	unstarted := slices.DeleteFunc(copies, func(c *cursor) bool { return !c.lacksOffset() })
	if len(unstarted) == 0 || !s.config.commitsStart() {
		return err
	}
	var startErr error
	if l.subscribed, startErr = s.fetchSubscribed(ctx, s.member.coordinator); startErr != nil {
		for _, c := range unstarted {
			c.next = Position{kind: atCommitted}
		}
	}
	return cmp.Or(startErr, err)
}

func (s *Consumer) finishLookup(c *cursor, now time.Time) {
	l := c.lookup
	found := l.copies[c]
	c.lookup = nil
	if l.subscribed != nil {
		s.noteSubscribed(l.subscribed)
		l.subscribed = nil
	}
	switch {
	case !found.resolved():
		s.retryLater(c, now, l.err)
		if !retriable(l.err) && !slices.Contains(s.errs, l.err) {
			s.errs = append(s.errs, l.err)
		}
	case c.next.kind == atCommitted:
		s.applyCommitted(c, found)
	default:
		if c.outOfRange != nil {
			s.errs = append(s.errs, c.outOfRange)
			c.skipped, s.hasSkipped = true, true
		}
		c.moveTo(found.next.value)
		if c.unstored {
			s.noteGroupOffset(c, c.next.value)
		}
	}
}

// applyCommitted gives a cursor its position from the group's offset, at which found is.
func (s *Consumer) applyCommitted(c, found *cursor) {
	offset, inDoubt := found.next.value, c.inDoubt
	c.inDoubt, c.history = false, found.history
	switch {
	case inDoubt && offset != c.sentOffset: // the transaction was aborted
		c.next = AtOffset(c.firstPolled)
	case offset >= 0:
		c.next, c.committed = found.next, offset
		s.noteGroupOffset(c, offset)
	case s.config.commitsStart():
		c.next, c.unstored = s.chooseStart(c), true
	default:
		c.next = Earliest()
	}
}
