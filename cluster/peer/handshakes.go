package peer

import (
	"container/list"
	"context"
	"net"
	"sync"
	"syscall"
	"time"
)

const (
	// handshakesMin is how many accepted connections may be unidentified under the lowest limit of open files.
	handshakesMin = 32
	// handshakeGrace is how long one of them is safe from eviction.
	handshakeGrace = 250 * time.Millisecond
)

// handshakesMax is a thirty-second of the limit of open files.
func handshakesMax() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return connectionsMax
	}
	return int(min(max(uint64(limit.Cur)/32, handshakesMin), connectionsMax))
}

// handshakes bounds the accepted connections that have not sent their hello, so that idle ones take neither the
// process's descriptors nor the place of a peer.
type handshakes struct {
	max     int
	mu      sync.Mutex
	pending list.List // of handshake, oldest first
}

type handshake struct {
	conn  net.Conn
	since time.Time
}

// add waits for a place, which it takes from the oldest connection once that has had its grace. done gives it back.
func (h *handshakes) add(ctx context.Context, conn net.Conn) (done func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for h.pending.Len() >= h.max && ctx.Err() == nil {
		if oldest := h.pending.Front(); time.Since(oldest.Value.(handshake).since) >= handshakeGrace {
			_ = h.pending.Remove(oldest).(handshake).conn.Close()
			continue
		}
		h.mu.Unlock()
		time.Sleep(handshakeGrace / 25)
		h.mu.Lock()
	}
	place := h.pending.PushBack(handshake{conn, time.Now()})
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.pending.Remove(place)
	}
}
