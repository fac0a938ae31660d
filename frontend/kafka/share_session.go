package kafka

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"ringlog/broker"
)

// The epochs that open and close a share session. All others count up from 1.
const (
	shareEpochOpen  = 0
	shareEpochClose = -1
)

// shareUnknownPartitionsMax is by how many partitions a session may exceed those that the broker knows.
const shareUnknownPartitionsMax = 1000

// shareSessionsPerConnection keeps one connection from using up group.share.max.share.sessions. Clients need one.
const shareSessionsPerConnection = 8

var (
	errShareSessionNotFound = errors.New("kafka: there is no share session of this member")
	errShareSessionEpoch    = errors.New("kafka: unexpected share session epoch")
)

// shareKey names a share session. With the principal in it, nobody can use or end another principal's session.
type shareKey struct{ principal, group, member string }

// shareSession is the protocol state of a broker.ShareSession. It is guarded by shareSessions.mu.
type shareSession struct {
	*broker.ShareSession
	key shareKey
	// owner is the connection that opened the session, and whose end closes it.
	owner *session
	// epoch is that of the next request.
	epoch int32
	// partitions is replaced, never modified.
	partitions []broker.SharePartition
	has        map[broker.SharePartition]bool
}

// shareSessions are the share sessions of all connections.
type shareSessions struct {
	mu      sync.Mutex
	byKey   map[shareKey]*shareSession
	byOwner map[*session][]*shareSession
}

func (c *call) shareKey(group, member *string) (shareKey, error) {
	key := shareKey{c.session.security.Principal(), orEmpty(group), orEmpty(member)}
	if key.group == "" || key.member == "" || len(key.member) > math.MaxInt16 {
		return key, fmt.Errorf("%w: a share session needs a group id and a member id", errInvalidRequest)
	}
	return key, nil
}

// open starts a session without partitions. A member that opens its session again keeps its locks, as in Kafka.
func (t *shareSessions) open(owner *session, key shareKey) (*shareSession, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if owner.ctx.Err() != nil {
		return nil, context.Cause(owner.ctx)
	}
	s := t.byKey[key]
	if s != nil && s.owner.ctx.Err() != nil { // its connection has ended, and closeOwnedBy is late
		t.removeLocked(s)
		s.Close()
		s = nil
	}
	if owned := t.byOwner[owner]; len(owned) >= shareSessionsPerConnection && (s == nil || s.owner != owner) {
		oldest := owned[0]
		t.removeLocked(oldest)
		oldest.Close()
	}
	if s == nil {
		opened, err := owner.protocol.broker.Queues().OpenSession(key.group)
		if err != nil {
			return nil, err
		}
		s = &shareSession{ShareSession: opened, key: key}
	}
	t.removeLocked(s)
	for _, id := range s.partitions {
		s.Forget(id)
	}
	if t.byKey == nil {
		t.byKey, t.byOwner = map[shareKey]*shareSession{}, map[*session][]*shareSession{}
	}
	s.owner, s.epoch, s.partitions, s.has = owner, 1, nil, map[broker.SharePartition]bool{}
	t.byKey[key], t.byOwner[owner] = s, append(t.byOwner[owner], s)
	return s, nil
}

// resume checks and advances the epoch of a session. After shareEpochClose the caller must close it.
func (t *shareSessions) resume(key shareKey, epoch int32) (*shareSession, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch s := t.byKey[key]; {
	case epoch == shareEpochOpen:
		return nil, fmt.Errorf("%w: only ShareFetch can open a session", errShareSessionEpoch)
	case s == nil:
		return nil, errShareSessionNotFound
	case epoch == shareEpochClose:
		t.removeLocked(s)
		return s, nil
	case epoch != s.epoch:
		return nil, fmt.Errorf("%w: %d instead of %d", errShareSessionEpoch, epoch, s.epoch)
	default:
		s.epoch = s.epoch%math.MaxInt32 + 1
		return s, nil
	}
}

// update changes the partitions of a session and returns them. It closes a session that would exceed limit.
func (t *shareSessions) update(s *shareSession, added, forgotten []broker.SharePartition, limit int) ([]broker.SharePartition, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	partitions := slices.Clip(s.partitions)
	for _, id := range added {
		if !s.has[id] {
			s.has[id], partitions = true, append(partitions, id)
		}
	}
	for _, id := range forgotten {
		delete(s.has, id)
		s.Forget(id)
	}
	if len(s.has) > limit {
		t.removeLocked(s)
		s.Close()
		return nil, fmt.Errorf("%w: the share session has more partitions than the cluster", errInvalidRequest)
	}
	if len(partitions) > len(s.has) {
		partitions = slices.DeleteFunc(slices.Clone(partitions), func(id broker.SharePartition) bool { return !s.has[id] })
	}
	s.partitions = partitions
	return partitions, nil
}

func (t *shareSessions) removeLocked(s *shareSession) {
	if t.byKey[s.key] != s {
		return
	}
	delete(t.byKey, s.key)
	if t.byOwner[s.owner] = slices.DeleteFunc(t.byOwner[s.owner], func(other *shareSession) bool { return other == s }); len(t.byOwner[s.owner]) == 0 {
		delete(t.byOwner, s.owner)
	}
}

func (t *shareSessions) anyOwnedBy(owner *session) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.byOwner[owner]) > 0
}

// closeOwnedBy closes the sessions of a connection that has ended.
func (t *shareSessions) closeOwnedBy(owner *session) {
	t.mu.Lock()
	owned := t.byOwner[owner]
	delete(t.byOwner, owner)
	for _, s := range owned {
		delete(t.byKey, s.key)
	}
	t.mu.Unlock()
	for _, s := range owned {
		s.Close()
	}
}
