package gateway

import (
	"crypto/rand"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/group/share"
	"ringlog/meta"
)

const (
	// leaseSlack lets locks expire before their session closes, which would skip the group's back-off.
	leaseSlack = time.Second
	// leaseIdleTime is how long a session without locks waits for another fetch. A new one costs a durable write per partition.
	leaseIdleTime = 10 * time.Second

	sessionsSetting = "group.share.max.share.sessions"
)

// leaseKey says which fetches can reuse a session. Only a new session notices a reset, which needs another group epoch.
type leaseKey struct {
	worker
	epoch int32
}

// lease is a share session that holds the locks of one fetch. Each grant has a new id, so an old receipt never settles
// a later delivery.
//
//	take ──▶ fetching ──grant──▶ granted ──all jobs settled──▶ idle ──take──▶ fetching
//	                                └──locks expired──▶ closed ◀──┘
type lease struct {
	key     leaseKey
	session *broker.ShareSession
	id      string    // while granted
	jobs    int64     // not settled
	fetched time.Time // when the last fetch ended
	until   time.Time // zero while fetching and when closed
	timer   *time.Timer
}

// leases are those of the partitions that this broker leads. mu also guards their fields.
type leases struct {
	mu      sync.Mutex
	open    int
	granted map[string]*lease
	idle    []*lease // oldest first
}

// leasesMax leaves half of the share sessions to other workers, since a script that never acknowledges takes one per fetch.
func leasesMax(b *broker.Broker) int {
	key, _ := meta.BrokerConfigKey(sessionsSetting)
	sessions, _ := strconv.Atoi(strings.TrimSpace(b.Defaults().DescribeBroker(key).Value)) // checked when it was set
	return (sessions + 1) / 2
}

// take returns a lease without locks. The caller passes it to grant.
func (t *leases) take(b *broker.Broker, key leaseKey) (*lease, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, l := range slices.Backward(t.idle) {
		// A long job can outlast the proxy member. The group may then be deleted, and its successor repeats its epochs.
		if l.key == key && time.Since(l.fetched) < leaseIdleTime {
			t.idle, l.until = slices.Delete(t.idle, i, i+1), time.Time{}
			return l, nil
		}
	}
	if t.open >= leasesMax(b) {
		if len(t.idle) == 0 {
			return nil, fail(codeFinal, "%d fetches are waiting or hold jobs on broker %d, which is half of %s: acknowledge jobs, or raise it", t.open, b.NodeID(), sessionsSetting)
		}
		t.closeLocked(t.idle[0])
	}
	session, err := b.Queues().OpenSession(key.Group)
	if err != nil {
		return nil, err
	}
	t.open++
	return &lease{key: key, session: session}, nil
}

// grant ends a fetch and returns the id for the receipts of its jobs.
func (t *leases) grant(l *lease, jobs int64) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l.jobs, l.fetched = jobs, time.Now(); jobs == 0 {
		t.parkLocked(l)
		return ""
	}
	l.id = rand.Text()
	t.granted[l.id] = l
	t.renewLocked(l)
	return l.id
}

// fetchedBy reports whether a lease was granted at or before a time.
func (t *leases) fetchedBy(id string, limit time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.granted[id]
	return l != nil && !l.fetched.After(limit)
}

// acknowledge starts parts, each of one job, and returns the session on which to await them. It fails if the worker
// has no such lease.
func (t *leases) acknowledge(id string, w worker, parts []broker.ShareAcks) (*broker.ShareSession, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.granted[id]
	switch {
	case l == nil:
		return nil, fail(extension.ErrConflict, "the job was acknowledged already, its lock has expired, or its partition has a new leader")
	case l.key.Principal != w.Principal:
		return nil, fail(extension.ErrConflict, "the job was fetched by another user, and its receipt works only for that user")
	case l.key.Group != w.Group:
		return nil, fail(extension.ErrConflict, "the receipt is from queue %q, not from %q", l.key.Group, w.Group)
	case l.key.Topic != w.Topic:
		return nil, fail(extension.ErrConflict, "the receipt is from another topic of queue %q", w.Group)
	}
	l.session.StartAcknowledge(parts)
	for i := range parts {
		if part := &parts[i]; part.Err == nil && part.Acks[0].Type == share.Renew {
			t.renewLocked(l)
		} else if part.Err == nil {
			l.jobs--
		}
	}
	if l.jobs == 0 {
		t.parkLocked(l)
	}
	return l.session, nil
}

func (t *leases) parkLocked(l *lease) {
	delete(t.granted, l.id)
	t.idle, l.id = append(t.idle, l), ""
	t.keepLocked(l, leaseIdleTime)
}

func (t *leases) renewLocked(l *lease) {
	t.keepLocked(l, max(time.Until(l.until), time.Duration(l.session.LockMillis())*time.Millisecond+leaseSlack))
}

func (t *leases) keepLocked(l *lease, wait time.Duration) {
	if l.until = time.Now().Add(wait); l.timer != nil {
		l.timer.Reset(wait)
		return
	}
	l.timer = time.AfterFunc(wait, func() { t.expire(l, time.Now()) })
}

// expire closes l unless it was used since its timer was set.
func (t *leases) expire(l *lease, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !l.until.IsZero() && !now.Before(l.until) {
		t.closeLocked(l)
	}
}

func (t *leases) closeLocked(l *lease) {
	delete(t.granted, l.id)
	t.idle = slices.DeleteFunc(t.idle, func(other *lease) bool { return other == l })
	t.open, l.until = t.open-1, time.Time{}
	l.timer.Stop()
	l.session.Close()
}

// close releases all locks. REQUIRES: no fetch is running.
func (t *leases) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.idle) > 0 {
		t.closeLocked(t.idle[0])
	}
	for _, l := range t.granted {
		t.closeLocked(l)
	}
}
