package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	wire "ringlog/internal/nativewire"
)

const (
	joinEpoch  = 0
	leaveEpoch = -1
	// staticLeaveEpoch keeps the partitions for the next member with the same instance ID.
	staticLeaveEpoch = -2
	// heartbeatIntervalMax shortens the coordinator's interval, because assignments travel only in heartbeats.
	heartbeatIntervalMax = time.Second
)

// member keeps a consumer in its group (KIP-848). It sends heartbeats on its own goroutine; Poll applies
// the assignments through claim and acknowledge.
type member struct {
	consumer    *Consumer
	coordinator *coordinator
	id          string
	polls       atomic.Uint64 // odd during Poll
	wake        signal
	stop        context.CancelFunc
	running     sync.WaitGroup
	stall       stallTimer // of heartbeats
	retries     backoff

	mu     sync.Mutex
	epoch  int32
	target []wire.Partition // assigned by the coordinator
	owned  []wire.Partition // possibly in use by Poll
	lost   bool             // fenced; it rejoins once Poll has dropped its partitions
	err    error            // for Poll to report
}

// assignmentUpdate is what Poll has to apply.
type assignmentUpdate struct {
	target        []wire.Partition
	revokes, lost bool
	err           error
}

func startMember(s *Consumer) *member {
	ctx, stop := context.WithCancel(s.ctx)
	m := &member{consumer: s, id: rand.Text(), wake: newSignal(), stop: stop}
	m.coordinator = &coordinator{client: s.client, conns: s.conns, group: s.config.Group}
	m.running.Go(func() { m.run(ctx) })
	return m
}

func (m *member) claim() assignmentUpdate {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.owned = union(m.owned, m.target)
	update := assignmentUpdate{target: m.target, revokes: len(m.owned) > len(m.target), lost: m.lost, err: m.err}
	m.err = nil
	return update
}

func (m *member) acknowledge(update assignmentUpdate) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.owned, m.lost = update.target, m.lost && !update.lost
	if update.revokes || update.lost {
		m.wake.notify()
	}
}

func union(a, b []wire.Partition) []wire.Partition {
	set := map[wire.Partition]bool{}
	for _, p := range slices.Concat(a, b) {
		set[p] = true
	}
	return slices.Collect(maps.Keys(set))
}

func (m *member) run(ctx context.Context) {
	seen, polled := uint64(0), time.Now()
	for ctx.Err() == nil {
		if polls := m.polls.Load(); polls != seen || polls%2 == 1 {
			seen, polled = polls, time.Now()
		}
		interval := heartbeatIntervalMax
		switch identity, lost := m.identity(); {
		case lost:
		case time.Since(polled) > m.consumer.config.MaxPollInterval:
			m.warnOfSlowPoll()
			m.apply(nil, ErrFenced)
			m.leave(ctx, leaveEpoch)
		default:
			response, err := m.heartbeat(ctx, identity)
			if ctx.Err() == nil {
				m.warnOfHeartbeat(err)
			}
			interval = m.apply(response, err)
			if retriable(err) {
				interval = m.retries.next(m.consumer.client.metadata.current.Load(), time.Now(), err)
			} else {
				m.retries = backoff{}
			}
		}
		select {
		case <-time.After(interval):
		case <-m.wake:
		case <-ctx.Done():
		}
	}
}

func (m *member) warnOfSlowPoll() {
	client, config := m.consumer.client, &m.consumer.config
	client.counters.membershipsLost.Add(1)
	client.log.warn("consumer did not poll in time and left its group, which repeats the uncommitted records; lower MaxPollRecords or raise MaxPollInterval",
		"group", config.Group, "max_poll_interval", config.MaxPollInterval, "max_poll_records", config.MaxPollRecords)
}

// warnOfHeartbeat logs the failures that Poll does not return.
func (m *member) warnOfHeartbeat(err error) {
	client, group := m.consumer.client, m.consumer.config.Group
	switch {
	case errors.Is(err, ErrFenced):
		client.counters.membershipsLost.Add(1)
		client.log.warn("consumer was removed from its group, which repeats the uncommitted records; the next Poll rejoins", "group", group, "error", err)
	case !retriable(err):
		m.stall = stallTimer{}
	case m.stall.failed(time.Now(), client.config.BrokerTimeout):
		client.log.warn("cannot reach the group coordinator; still trying", "group", group, "error", err)
	}
}

func (m *member) identity() (identity wire.Member, lost bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return wire.Member{Group: m.consumer.config.Group, ID: m.id, Epoch: m.epoch}, m.lost
}

func (m *member) heartbeat(ctx context.Context, identity wire.Member) (*wire.Assignment, error) {
	config := &m.consumer.config
	request := &wire.Heartbeat{Member: identity, RebalanceTimeoutMillis: int32(config.MaxPollInterval.Milliseconds()), Topics: config.Topics}
	m.mu.Lock()
	request.Owned = union(m.owned, m.target) // Poll may claim the target while the request is in flight
	m.mu.Unlock()
	var response wire.Assignment
	if config.InstanceID == "" && config.TopicPattern == "" {
		return &response, m.coordinator.call(ctx, wire.KindHeartbeat, request, &response)
	}
	extended := &wire.HeartbeatV2{Heartbeat: *request, InstanceID: config.InstanceID, Pattern: config.TopicPattern}
	return &response, m.coordinator.call(ctx, wire.KindHeartbeatV2, extended, &response)
}

// apply takes the outcome of a heartbeat and returns the time until the next one.
func (m *member) apply(response *wire.Assignment, err error) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil && errors.Is(m.err, ErrInstanceInUse) {
		m.err = nil
	}
	switch {
	case err == nil && response.Epoch == m.epoch && slices.Equal(response.Partitions, m.target):
		return min(max(time.Duration(response.IntervalMillis)*time.Millisecond, retryBackoff), heartbeatIntervalMax)
	case err == nil:
		m.epoch, m.target = response.Epoch, response.Partitions
	case errors.Is(err, ErrFenced):
		m.epoch, m.target, m.lost = joinEpoch, nil, true
	case !retriable(err):
		m.err = fmt.Errorf("group %q: %w", m.consumer.config.Group, err)
		m.consumer.inbox.invalidate()
		return heartbeatIntervalMax
	}
	m.consumer.inbox.invalidate()
	return retryBackoff
}

// exchangeOffsets commits or fetches the offsets of cursors.
func (m *member) exchangeOffsets(ctx context.Context, kind wire.Kind, cursors []*cursor, apply func(*cursor, int64)) error {
	if len(cursors) == 0 {
		return nil
	}
	identity, lost := m.identity()
	if lost {
		return ErrFenced
	}
	return m.coordinator.exchangeOffsets(ctx, kind, identity, cursors, apply)
}

// leave is best effort: the session timeout removes the member otherwise.
func (m *member) leave(ctx context.Context, epoch int32) {
	identity, _ := m.identity()
	identity.Epoch = epoch
	if _, err := m.heartbeat(ctx, identity); retriable(err) {
		_, _ = m.heartbeat(ctx, identity) // at the new coordinator
	}
}

func (m *member) close(ctx context.Context) {
	m.stop()
	m.running.Wait()
	if m.consumer.ctx.Err() != nil {
		return
	}
	if m.consumer.config.InstanceID != "" {
		m.leave(ctx, staticLeaveEpoch)
	} else {
		m.leave(ctx, leaveEpoch)
	}
}
