// Package clientmetrics receives the metrics that Kafka clients push (KIP-714), and compares them with what brokers
// measure on the same clients' connections.
//
// Pushed data is untrusted. A connection owns a fixed amount of state, which ends with it, and no request can name the
// state of another connection. So the connection limits bound memory, and no client can evict or overwrite another.
// Identities come from the connection and never from the payload.
//
// All times are monotonic durations that the caller supplies; see Now.
//
// This package is implementation, and can change in any release.
package clientmetrics

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/stages"
)

// clientIDBytesMax truncates client ids in reports.
const clientIDBytesMax = 255

// Now is the clock of a running broker's registry.
func Now() time.Duration { return stages.Now() }

// Identity is what the connections of one client have in common on all brokers.
type Identity struct {
	ClientID  string `json:"client_id"`
	Principal string `json:"principal"`
	Host      string `json:"host"`
	Software  string `json:"software"`
	Version   string `json:"version"`
}

// Peer is the protocol session of a connection. Any goroutine may call its methods.
type Peer interface {
	// Identity leaves Host empty. ok is false until the client is authenticated and has sent a request.
	Identity() (id Identity, ok bool)
	RemoteAddr() net.Addr
}

// Registry has the client connections of one broker. The zero value is ready for concurrent use.
type Registry struct {
	mu    sync.Mutex
	conns map[*Conn]struct{}

	subscriptions atomic.Pointer[subscriptions]
	sources       sourceBudgets
}

// Conn is the state of one connection.
type Conn struct {
	Traffic
	registry *Registry
	peer     Peer
	openedAt time.Duration

	mu       sync.Mutex // not taken by Produce or Fetch
	instance *instance
	budget   budget
}

// Open lists a connection until Close.
func (r *Registry) Open(c *Conn, peer Peer, now time.Duration) {
	c.registry, c.peer, c.openedAt = r, peer, now
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conns == nil {
		r.conns = map[*Conn]struct{}{}
	}
	r.conns[c] = struct{}{}
}

// Len returns the number of open connections.
func (r *Registry) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.conns)
}

// Close may be called without Open.
func (c *Conn) Close() {
	if r := c.registry; r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.conns, c)
	}
}

func (c *Conn) identify() (id Identity, port string, ok bool) {
	if id, ok = c.peer.Identity(); ok {
		if address := c.peer.RemoteAddr(); address != nil {
			id.Host, port, _ = net.SplitHostPort(address.String()) // a Unix socket has neither
		}
	}
	return id, port, ok
}
