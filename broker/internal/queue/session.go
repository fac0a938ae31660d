package queue

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/meta"
)

// Session is a worker of a share group on one broker, and the holder of its locks. It is safe for concurrent use.
type Session struct {
	group  *shareGroup
	holder share.Holder
	closed chan struct{}
	// offeredBy is the partition that has ended the last watch, until the next fetch.
	offeredBy atomic.Pointer[sharePartition]

	mu    sync.Mutex
	seats map[SharePartition]*shareSeat
	// turn is the partition at which the next fetch begins: the one after that which was served last.
	turn int
	// delivered is when a fetch last acquired records.
	delivered time.Time
	// openFetches have not handed over their records. releaseDue says that Close has left the locks to the last of them.
	openFetches int
	releaseDue  bool
}

// shareSeat is a session's use of a share-partition.
type shareSeat struct {
	partition *sharePartition
	// barrier is the sequence number of a store that must commit before the session gets records, or 0 before the
	// first attempt. That store fails if the group was reset since the load. Guarded by partition.mu.
	barrier uint64
}

// OpenSession starts a session, which the caller must close.
func (s *Service) OpenSession(groupID string) (*Session, error) {
	if groupID == "" || len(groupID) >= 1<<15 {
		return nil, group.ErrInvalidGroupID
	}
	limit := node.ConfigInteger(s.Defaults(), "group.share.max.share.sessions")
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sessions >= limit {
		return nil, fmt.Errorf("%w: %d", ErrShareSessionLimit, limit)
	}
	g := s.groupLocked(groupID)
	g.sessions++
	s.sessions++
	s.holders++
	return &Session{group: g, holder: s.holders, turn: int(s.holders % math.MaxInt32), closed: make(chan struct{}), seats: map[SharePartition]*shareSeat{}}, nil
}

func (s *Session) isClosed() bool { return node.IsClosed(s.closed) }

// Close ends waiting fetches and releases the session's locks. Closing again does nothing.
func (s *Session) Close() {
	g := s.group
	g.shares.mu.Lock()
	if s.isClosed() {
		g.shares.mu.Unlock()
		return
	}
	close(s.closed)
	g.sessions--
	g.shares.sessions--
	g.maybeRemove()
	g.shares.mu.Unlock()
	s.DeclineOffer()
	s.releaseLocksAfterFetches()
}

// releaseLocks counts every record that the session holds as failed.
func (s *Session) releaseLocks() {
	g := s.group
	g.shares.mu.Lock()
	partitions := slices.Collect(maps.Values(g.partitions))
	g.shares.mu.Unlock()
	s.plug()
	defer s.unplug()
	for _, p := range partitions {
		if p.lock() {
			p.state.ReleaseAll(s.holder)
			p.wake()
		}
		p.unlock()
	}
}

// DeclineOffer lets other workers have the records that ended the session's last watch.
func (s *Session) DeclineOffer() {
	if p := s.offeredBy.Swap(nil); p != nil {
		p.withdrawOffer(s.holder)
	}
}

// Forget notes that the worker has stopped fetching from a partition. It keeps its locks there.
func (s *Session) Forget(id SharePartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.seats, id)
}

// LockMillis returns the group's share.record.lock.duration.ms.
func (s *Session) LockMillis() int32 {
	return int32(s.group.config(meta.QueueDefaultsKafka).LockMillis)
}

func (s *Session) seat(id SharePartition) (*shareSeat, error) {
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

// Acks are acknowledgements for one partition, which apply entirely or not at all.
type Acks struct {
	SharePartition
	Acks []share.Ack
	// Err is the result. If the caller sets it, the partition is left out.
	Err error

	pending pendingAck
}

// Acknowledge applies acknowledgements and returns when they are durable or have failed.
func (s *Session) Acknowledge(ctx context.Context, parts []Acks) {
	s.StartAcknowledge(parts)
	s.AwaitAcknowledged(ctx, parts)
}

// StartAcknowledge applies acknowledgements without waiting. Call AwaitAcknowledged before confirming them.
func (s *Session) StartAcknowledge(parts []Acks) {
	s.plug()
	defer s.unplug()
	for i := range parts {
		if part := &parts[i]; part.Err == nil && len(part.Acks) > 0 {
			part.pending, part.Err = s.acknowledge(part.SharePartition, part.Acks)
		}
	}
}

// StartAcknowledgeRelaxed is StartAcknowledge for a worker that goes on without the confirmation. The store may wait a
// few milliseconds, so that it covers more acknowledgements.
func (s *Session) StartAcknowledgeRelaxed(parts []Acks) {
	s.group.stores.relaxed.Store(true)
	s.StartAcknowledge(parts)
}

// AwaitAcknowledged waits until the acknowledgements of StartAcknowledge are durable, or sets their errors.
func (s *Session) AwaitAcknowledged(ctx context.Context, parts []Acks) {
	deadline := time.Now().Add(confirmTimeout)
	for i := range parts {
		if part := &parts[i]; part.Err == nil {
			part.Err = part.pending.await(ctx, deadline)
		}
	}
}

// Settled reports whether AwaitAcknowledged would return at once.
func (s *Session) Settled(parts []Acks) bool {
	for i := range parts {
		if a := parts[i].pending; parts[i].Err == nil && a.sequence != 0 && !a.partition.settled(a.sequence) {
			return false
		}
	}
	return true
}

// pendingAck is an acknowledgement that may not be durable yet.
type pendingAck struct {
	partition *sharePartition
	sequence  uint64
}

// acknowledge applies all acknowledgements for a partition or none, without waiting.
func (s *Session) acknowledge(id SharePartition, acks []share.Ack) (pending pendingAck, err error) {
	shares := s.group.shares
	if p := shares.find(s.group.id, id); p != nil {
		defer p.unlock()
		if p.lock() {
			pending.partition, p.idleChecks = p, 0
			pending.sequence, err = p.state.Acknowledge(s.holder, acks)
			p.wake()
			return pending, err
		}
	}
	if _, _, err = shares.ledPartition(id, node.LeaderEpochAny); err != nil {
		return pending, err
	}
	if err = share.CheckAcks(acks); err != nil {
		return pending, err
	}
	return pending, fmt.Errorf("%w: the current leader of the partition has granted no locks", share.ErrNotHeld)
}

// await waits until the acknowledgement is durable.
func (a pendingAck) await(ctx context.Context, deadline time.Time) error {
	if a.sequence == 0 {
		return nil
	}
	if a.partition.settled(a.sequence) {
		return a.partition.await(context.Background(), a.sequence, nil)
	}
	node.Signal(a.partition.group.stores.hurry)
	timeout := time.NewTimer(time.Until(deadline))
	defer timeout.Stop()
	return a.partition.await(ctx, a.sequence, timeout.C)
}
