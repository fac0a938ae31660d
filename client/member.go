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
	// defaultSessionTimeout is assumed until the coordinator has named the group's.
	defaultSessionTimeout = 45 * time.Second
)

var errSessionExpired = fmt.Errorf("%w: no heartbeat has succeeded for the session timeout", ErrFenced)

// member keeps a consumer in its group (KIP-848). It sends heartbeats on its own goroutine; Poll applies
// the assignments through claim and acknowledge.
type member struct {
	consumer    *Consumer
	coordinator *coordinator
	heartbeats  heartbeats
	id          string
	polls       atomic.Uint64 // odd during Poll
	wake        signal
	stop        context.CancelFunc
	running     sync.WaitGroup
	stall       stallTimer // of heartbeats
	retries     backoff
	session     session

	mu     sync.Mutex
	epoch  int32
	target []wire.Partition // assigned by the coordinator
	owned  []wire.Partition // possibly in use by Poll
	lost   bool             // fenced; it rejoins once Poll has dropped its partitions
	err    error            // for Poll to report
}

// session is the member's own account of when the coordinator removes it, which it cannot learn while it is cut off.
type session struct {
	renewed time.Time // when the last successful heartbeat was sent
	timeout time.Duration
	epoch   int32 // of the member when it last asked for timeout
}

func (s *session) end() time.Time { return s.renewed.Add(s.timeout) }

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
	m.heartbeats, m.session.timeout = newHeartbeats(m.coordinator), defaultSessionTimeout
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

// losesPartitions reports whether the next claim will take partitions away.
func (m *member) losesPartitions() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(union(m.owned, m.target)) > len(m.target)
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
			if err := m.leave(ctx, leaveEpoch); ctx.Err() == nil { // otherwise close tries again
				m.heartbeats.warnOfFailedLeave(err)
			}
		default:
			response, err := m.heartbeat(ctx, identity)
			if ctx.Err() != nil {
				return
			}
			m.warnOfHeartbeat(err)
			interval = m.apply(response, err)
			if retriable(err) {
				interval = m.retries.next(m.consumer.client.metadata.current.Load(), time.Now(), err)
			} else {
				m.retries = backoff{}
			}
			if err != nil && identity.Epoch != joinEpoch {
				interval = min(interval, time.Until(m.session.end()))
			}
			if err == nil && response.Epoch != m.session.epoch {
				m.loadSessionTimeout(ctx, response.Epoch)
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

// heartbeat makes one attempt, which ends with the session.
func (m *member) heartbeat(ctx context.Context, identity wire.Member) (*wire.Assignment, error) {
	sent := time.Now()
	if identity.Epoch != joinEpoch {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, m.session.end(), errSessionExpired)
		defer cancel()
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	kind, request := m.heartbeatRequest(identity)
	response, err := m.heartbeats.send(ctx, kind, request)
	if err == nil {
		m.session.renewed = sent
	}
	return response, err
}

// loadSessionTimeout makes one attempt, which is brief because it delays the next heartbeat. A broker that does not
// support the request leaves the default in place.
func (m *member) loadSessionTimeout(ctx context.Context, epoch int32) {
	ctx, cancel := context.WithTimeoutCause(ctx, m.session.timeout/10, ErrTimeout)
	defer cancel()
	var response wire.GroupSession
	err := m.coordinator.call(ctx, wire.KindGroupSession, &wire.DescribeGroup{Group: m.coordinator.group}, &response)
	if err == nil && response.TimeoutMillis > 0 {
		m.session.timeout = time.Duration(response.TimeoutMillis) * time.Millisecond
	}
	if !retriable(err) {
		m.session.epoch = epoch
	}
}

func (m *member) heartbeatRequest(identity wire.Member) (wire.Kind, wire.Message) {
	config := &m.consumer.config
	request := &wire.Heartbeat{Member: identity, RebalanceTimeoutMillis: int32(config.MaxPollInterval.Milliseconds()), Topics: config.Topics}
	m.mu.Lock()
	request.Owned = union(m.owned, m.target) // Poll may claim the target while the request is in flight
	m.mu.Unlock()
	if config.InstanceID == "" && config.TopicPattern == "" {
		return wire.KindHeartbeat, request
	}
	return wire.KindHeartbeatV2, &wire.HeartbeatV2{Heartbeat: *request, InstanceID: config.InstanceID, Pattern: config.TopicPattern}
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

func (m *member) leave(ctx context.Context, epoch int32) error {
	kind, request := m.heartbeatRequest(wire.Member{Group: m.coordinator.group, ID: m.id, Epoch: epoch})
	return m.heartbeats.leave(ctx, kind, request)
}

func (m *member) close(ctx context.Context) {
	m.stop()
	m.running.Wait()
	epoch := int32(leaveEpoch)
	if m.consumer.config.InstanceID != "" {
		epoch = staticLeaveEpoch
	}
	err := context.Cause(m.consumer.ctx)
	if err == nil {
		err = m.leave(ctx, epoch)
	}
	m.heartbeats.warnOfFailedLeave(err)
}
