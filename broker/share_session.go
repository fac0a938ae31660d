package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/group"
	"ringlog/internal/base/share"
	"ringlog/meta"
)

// ShareSession is a worker of a share group on one broker, and the holder of its locks. It is safe for concurrent use.
type ShareSession struct {
	group  *shareGroup
	holder share.Holder
	closed chan struct{}

	mu    sync.Mutex
	seats map[SharePartition]*shareSeat
	// turn rotates the partition at which fetches begin.
	turn int
	// delivered is when a fetch last acquired records.
	delivered time.Time
}

// shareSeat is a session's use of a share-partition.
type shareSeat struct {
	partition *sharePartition
	// barrier is the sequence number of a store that must commit before the session gets records, or 0 before the
	// first attempt. That store fails if the group was reset since the load. Guarded by partition.mu.
	barrier uint64
}

// OpenShareSession starts a session, which the caller must close.
func (b *Broker) OpenShareSession(groupID string) (*ShareSession, error) {
	if groupID == "" || len(groupID) >= 1<<15 {
		return nil, group.ErrInvalidGroupID
	}
	if err := b.Image().RequireFeature(meta.FeatureQueues); err != nil {
		return nil, err
	}
	limit, s := node.ConfigInteger(b.Defaults(), "group.share.max.share.sessions"), &b.shares
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sessions >= limit {
		return nil, fmt.Errorf("%w: %d", ErrShareSessionLimit, limit)
	}
	g := s.groupLocked(groupID)
	g.sessions++
	s.sessions++
	s.holders++
	return &ShareSession{group: g, holder: s.holders, closed: make(chan struct{}), seats: map[SharePartition]*shareSeat{}}, nil
}

func (s *ShareSession) isClosed() bool {
	select {
	case <-s.closed:
		return true
	default:
		return false
	}
}

// Close ends waiting fetches and releases the session's locks. Closing again does nothing.
func (s *ShareSession) Close() {
	g := s.group
	g.shares.mu.Lock()
	if s.isClosed() {
		g.shares.mu.Unlock()
		return
	}
	close(s.closed)
	partitions := slices.Collect(maps.Values(g.partitions))
	g.sessions--
	g.shares.sessions--
	g.maybeRemove()
	g.shares.mu.Unlock()
	g.plug()
	defer g.unplug()
	for _, p := range partitions {
		if p.lock() {
			p.state.ReleaseAll(s.holder)
			p.wake()
		}
		p.unlock()
	}
}

// Forget notes that the worker has stopped fetching from a partition. It keeps its locks there.
func (s *ShareSession) Forget(id SharePartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.seats, id)
}

// LockMillis returns the group's share.record.lock.duration.ms.
func (s *ShareSession) LockMillis() int32 { return int32(s.group.config.Load().LockMillis) }

func (s *ShareSession) seat(id SharePartition) (*shareSeat, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if seat := s.seats[id]; seat != nil && seat.partition.ctx.Err() == nil {
		return seat, nil
	}
	delete(s.seats, id)
	p, err := s.group.shares.partition(s.group.id, id)
	if err != nil {
		return nil, err
	}
	s.seats[id] = &shareSeat{partition: p}
	return s.seats[id], nil
}

// ShareAcks are acknowledgements for one partition, which apply entirely or not at all.
type ShareAcks struct {
	SharePartition
	Acks []share.Ack
	// Err is the result. If the caller sets it, the partition is left out.
	Err error

	partition *sharePartition
	sequence  uint64
}

// Acknowledge applies acknowledgements and returns when they are durable or have failed.
func (s *ShareSession) Acknowledge(ctx context.Context, parts []ShareAcks) {
	s.StartAcknowledge(parts)
	s.AwaitAcknowledged(ctx, parts)
}

// StartAcknowledge applies acknowledgements without waiting. Call AwaitAcknowledged before confirming them.
func (s *ShareSession) StartAcknowledge(parts []ShareAcks) {
	s.group.plug()
	defer s.group.unplug()
	for i := range parts {
		if part := &parts[i]; part.Err == nil && len(part.Acks) > 0 {
			part.Err = s.acknowledge(part)
		}
	}
}

func (s *ShareSession) acknowledge(part *ShareAcks) (err error) {
	shares := s.group.shares
	if p := shares.find(s.group.id, part.SharePartition); p != nil {
		defer p.unlock()
		if p.lock() {
			part.partition, p.idleChecks = p, 0
			part.sequence, err = p.state.Acknowledge(s.holder, part.Acks)
			p.wake()
			return err
		}
	}
	if _, _, err = shares.broker.ledPartition(part.SharePartition, LeaderEpochAny); err != nil {
		return err
	}
	if err = share.CheckAcks(part.Acks); err != nil {
		return err
	}
	return fmt.Errorf("%w: the current leader of the partition has granted no locks", share.ErrNotHeld)
}

// AwaitAcknowledged waits until the acknowledgements of StartAcknowledge are durable, or sets their errors.
func (s *ShareSession) AwaitAcknowledged(ctx context.Context, parts []ShareAcks) {
	deadline := time.Now().Add(shareConfirmTimeout)
	for i := range parts {
		if part := &parts[i]; part.Err == nil && part.sequence != 0 {
			timeout := time.NewTimer(time.Until(deadline))
			part.Err = part.partition.await(ctx, part.sequence, timeout.C)
			timeout.Stop()
		}
	}
}
