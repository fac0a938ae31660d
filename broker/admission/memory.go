// Package admission bounds the heap memory that the requests and unsent responses of all frontends hold.
//
// This package is implementation, and can change in any release.
package admission

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// errUnread closes a connection whose answer waits for a client that does not read it, while
// others need the memory.
var errUnread = errors.New("admission: unread response evicted to free memory")

const (
	// SmallBytes is what a request may hold without admission.
	SmallBytes = 64 << 10
	// unreadMin is how long an answer may lie unread before its connection is closed because
	// others wait for memory: a client that reads at all has begun by then.
	unreadMin = time.Second
	// readPauseMax is how long a client that has begun may then make no progress, and readMax how long it may take for all of
	// its answer: clients give up by then, too.
	readPauseMax = 5 * time.Second
	readMax      = 30 * time.Second
	// evictEvery is how often a request that waits for memory looks for such answers.
	evictEvery = 250 * time.Millisecond
)

// Memory bounds what the large requests of all connections hold on the Go heap together: decoded
// bodies, the partitions of fetches, answers until they are sent. (The bytes of frames are
// in their pool, and records in the engine's.) A request asks once, for all that it will
// need, and waits in line for it; it never holds some and waits for more.
//
//	take ──granted──▶ held ──answered──▶ unread ──give──▶ gone
//	  │ waits in line              │         └── others wait, and it is not read: its connection is closed
//	  └── the connection ends      └── without an answer: give
//
// Small requests (SmallBytes) pass by, so that nobody who holds all of this keeps them
// from being served.
type Memory struct {
	limit int64
	// bothEnds is set by NewServingBothEnds.
	bothEnds bool
	mu       struct {
		sync.Mutex
		used int64
		// parked is the sum of the reservations of Park.
		parked int64
		// waiting is the line, in order of arrival.
		waiting []*memoryWait
		// newestNext says that the next grant goes to the end of the line.
		newestNext bool
		// oldest and newest are the ends of the list of answers that are not sent yet, by when they were last seen to be read.
		oldest, newest *Holding
		waits, evicted int64
	}
}

// memoryWait is one request in line. granted is closed when it has its memory.
type memoryWait struct {
	holding *Holding
	bytes   int64
	granted chan struct{}
}

// Holding is what one request holds of a memory. The zero value holds nothing. It belongs to
// the request; its fields are guarded by the memory's lock.
type Holding struct {
	conn           Conn
	bytes          int64
	unread         bool // in the list
	begun          bool // its client reads
	since, read    time.Time
	previous, next *Holding
}

// Bytes returns how much h holds.
func (h *Holding) Bytes() int64 { return h.bytes }

// Conn is the connection that an unread response is waiting on.
type Conn interface{ Close(reason error) }

// busyConn is a Conn that is not evicted while its client waits for the broker. Busy must not block.
type busyConn interface {
	Conn
	Busy() bool
}

// New returns a budget of limit bytes.
func New(limit int64) *Memory { return &Memory{limit: limit} }

// NewServingBothEnds returns a budget whose grants alternate between the oldest and the newest request in line. It suits
// a line that may be full of stuck clients: a newcomer waits for one round of evictions instead of all, and nobody starves.
func NewServingBothEnds(limit int64) *Memory { return &Memory{limit: limit, bothEnds: true} }

// Usage is a snapshot of a Memory's counters.
type Usage struct{ LimitBytes, InUseBytes, Waits, Evicted int64 }

// Usage returns the current counters.
func (m *Memory) Usage() Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Usage{LimitBytes: m.limit, InUseBytes: m.mu.used, Waits: m.mu.waits, Evicted: m.mu.evicted}
}

// Waiting returns the number of queued requests.
func (m *Memory) Waiting() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.mu.waiting)
}

// Take waits until bytes are to be had for h, or ctx ends. What is more than there is at all is
// given alone. REQUIRES: h holds nothing.
func (m *Memory) Take(ctx context.Context, h *Holding, bytes int64) error {
	bytes = min(bytes, m.limit)
	m.mu.Lock()
	if len(m.mu.waiting) == 0 && m.mu.used+bytes <= m.limit {
		h.bytes = bytes
		m.mu.used += bytes
		m.mu.Unlock()
		return nil
	}
	m.mu.waits++
	wait := &memoryWait{holding: h, bytes: bytes, granted: make(chan struct{})}
	m.mu.waiting = append(m.mu.waiting, wait)
	m.mu.Unlock()
	again := time.NewTicker(evictEvery)
	defer again.Stop()
	for {
		select {
		case <-wait.granted:
			return nil
		case now := <-again.C:
			m.evict(now)
		case <-ctx.Done():
			m.leave(wait)
			return context.Cause(ctx)
		}
	}
}

// leave takes a request out of the line, or gives back what it was granted meanwhile.
func (m *Memory) leave(wait *memoryWait) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.mu.waiting {
		if m.mu.waiting[i] == wait {
			m.mu.waiting = append(m.mu.waiting[:i], m.mu.waiting[i+1:]...)
			m.grantLocked() // those behind it may fit
			return
		}
	}
	m.giveLocked(wait.holding)
}

// Crowded says that half of the memory is in use: what could wait and hold some had better not.
func (m *Memory) Crowded() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.used > m.limit/2
}

// Park reserves a part of the half of the memory that requests may hold while they wait for records, and reports whether
// there was room. It only counts: the request must also hold the bytes. Unpark ends the reservation.
func (m *Memory) Park(bytes int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.parked+bytes > m.limit/2 {
		return false
	}
	m.mu.parked += bytes
	return true
}

// Unpark ends a reservation of Park.
func (m *Memory) Unpark(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.parked -= bytes
}

// Answered notes that h holds so many bytes from now on, those of an answer that is to be sent
// by conn. It takes more without waiting if it has to: the answer is there.
func (m *Memory) Answered(h *Holding, conn Conn, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.used += bytes - h.bytes
	m.unlinkLocked(h)
	now := time.Now()
	h.bytes, h.conn, h.unread, h.since, h.read = bytes, conn, true, now, now
	m.linkLocked(h)
	m.grantLocked()
}

// Resize changes what h holds without waiting. It reports false if h holds nothing, or would grow beyond the limit or
// ahead of a waiting request. REQUIRES: bytes > 0.
func (m *Memory) Resize(h *Holding, bytes int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return h.bytes > 0 && m.resizeLocked(h, bytes)
}

func (m *Memory) resizeLocked(h *Holding, bytes int64) bool {
	more := bytes - h.bytes
	if more > 0 && (len(m.mu.waiting) > 0 || m.mu.used+more > m.limit) {
		return false
	}
	m.mu.used, h.bytes = m.mu.used+more, bytes
	m.grantLocked()
	return true
}

// Grow makes h hold at least bytes, if that needs no wait. Unlike Resize, it may begin a holding.
func (m *Memory) Grow(h *Holding, bytes int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.resizeLocked(h, max(bytes, h.bytes))
}

// Progress notes that the client of an answer reads it.
func (m *Memory) Progress(h *Holding) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); h.unread && now.Sub(h.since) < readMax {
		m.unlinkLocked(h)
		h.begun, h.read = true, now
		m.linkLocked(h)
	}
}

func (m *Memory) linkLocked(h *Holding) {
	h.previous, h.next = m.mu.newest, nil
	if h.previous == nil {
		m.mu.oldest = h
	} else {
		h.previous.next = h
	}
	m.mu.newest = h
}

// Give gives back what h holds, if it holds anything.
func (m *Memory) Give(h *Holding) {
	if h.bytes == 0 { // written by its request alone, or while that waits
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.giveLocked(h)
}

func (m *Memory) giveLocked(h *Holding) {
	m.mu.used -= h.bytes
	m.unlinkLocked(h)
	*h = Holding{}
	m.grantLocked()
}

func (m *Memory) unlinkLocked(h *Holding) {
	if !h.unread {
		return
	}
	if h.previous == nil {
		m.mu.oldest = h.next
	} else {
		h.previous.next = h.next
	}
	if h.next == nil {
		m.mu.newest = h.previous
	} else {
		h.next.previous = h.previous
	}
	h.previous, h.next = nil, nil
}

func (m *Memory) grantLocked() {
	for len(m.mu.waiting) > 0 {
		at, rest := 0, m.mu.waiting[1:]
		if m.mu.newestNext {
			at, rest = len(rest), m.mu.waiting[:len(rest)]
		}
		next := m.mu.waiting[at]
		if m.mu.used > 0 && m.mu.used+next.bytes > m.limit {
			return
		}
		m.mu.waiting[at] = nil
		m.mu.waiting = rest
		m.mu.newestNext = m.bothEnds && !m.mu.newestNext
		next.holding.bytes = next.bytes
		m.mu.used += next.bytes
		close(next.granted)
	}
}

// evict closes the connection whose answer has been unread for longest, if that is too long.
// Its memory comes back when it is gone.
func (m *Memory) evict(now time.Time) {
	m.mu.Lock()
	h := m.mu.oldest
	for ; h != nil; h = h.next {
		if conn, ok := h.conn.(busyConn); ok && conn.Busy() {
			h.begun, h.read = true, now
		}
		if !h.begun || now.Sub(h.read) >= readPauseMax {
			break
		}
	}
	if h == nil || now.Sub(h.read) < unreadMin {
		m.mu.Unlock()
		return
	}
	m.unlinkLocked(h)
	h.unread = false
	m.mu.evicted++
	conn, bytes := h.conn, h.bytes
	m.mu.Unlock()
	conn.Close(fmt.Errorf("%w: %d bytes", errUnread, bytes))
}
