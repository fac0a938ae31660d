// Package wiretap records what goes wrong on the connections of a benchmark. Client libraries retry a full disk, a dead
// broker and a rejected connection alike, and report none of them until they give up.
//
// A tapped connection copies the start of each response. It decodes a few responses a second, and the last one when
// it is closed, so that the cost does not grow with the load.
//
// This package is implementation, and can change in any release.
package wiretap

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"ringlog/internal/auth/securedial"
)

// Kind is a kind of Event.
type Kind int

const (
	// Rejected means that the last produce response of a connection was an error.
	Rejected Kind = iota
	// Retried means that any produce response was an error.
	Retried
	// Throttled means that a broker applied a quota.
	Throttled
	// TurnedAway means that a broker closed a new connection without a response.
	TurnedAway
	// Lost means that a connection broke, and that its broker has not responded on a new one.
	Lost
	// DialFailed means that a connection could not be opened.
	DialFailed
	kinds
)

// Event is something that happened on a connection. Err is nil for Throttled.
type Event struct {
	Address string
	Err     error
	until   time.Time
}

// Tap keeps the latest Event of each Kind. Its zero value is ready to use.
type Tap struct {
	mutex     sync.Mutex
	latest    [kinds]Event
	responded map[string]bool // by address
}

// Since returns the latest event of a kind, and whether it lasted beyond start.
func (t *Tap) Since(start time.Time, kind Kind) (Event, bool) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return t.latest[kind], t.latest[kind].until.After(start)
}

// Responded reports whether a broker ever sent anything from address.
func (t *Tap) Responded(address string) bool {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return t.responded[address]
}

func (t *Tap) record(kind Kind, event Event) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if event.until.After(t.latest[kind].until) {
		t.latest[kind] = event
	}
}

func (t *Tap) recordFirstResponse(address string) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if t.responded == nil {
		t.responded = map[string]bool{}
	}
	if t.responded[address] = true; t.latest[Lost].Address == address {
		t.latest[Lost] = Event{}
	}
}

// Wrap taps the connections of dial, which use the Kafka protocol or else the native one.
func (t *Tap) Wrap(dial securedial.Dialer, kafka bool) securedial.Dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := dial(ctx, network, address)
		switch {
		case err == nil:
			return newConn(t, socket, address, kafka), nil
		case ClosedByPeer(err):
			t.record(TurnedAway, Event{address, err, time.Now()})
		case ctx.Err() == nil:
			t.record(DialFailed, Event{address, err, time.Now()})
		}
		return nil, err
	}
}

// ClosedByPeer reports whether err means that the other side closed a connection.
func ClosedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}
