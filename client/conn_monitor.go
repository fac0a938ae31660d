package client

// Telling a dead connection from a slow one. A connection is alive while bytes arrive on it. It is pinged to cause that,
// but a ping waits behind the data in every buffer of the path, so three more things count:
//
//   - The broker reports that it is receiving (wire.KindProgress). It also stops pushing records when it receives
//     nothing, so a connection that is dead in either direction falls silent.
//   - Brokers up to 0.9.0 send no reports. With them, a blocked write that moves on counts as a sign of life, and a
//     timeout with much data in flight doubles the next one, in case a buffer hides the progress.
//   - Connections can share one queue, such as that of a narrow link. While others receive bytes, but no later ping has
//     been answered on any of them, the silent connection may only be waiting for its turn.

import (
	"context"
	"errors"
	"math"
	"net"
	"sync"
	"time"

	wire "ringlog/internal/nativewire"
)

const (
	silenceChecks = 4 // per BrokerTimeout
	// timeoutsMax is the longest silence that is tolerated for any reason, in units of BrokerTimeout.
	timeoutsMax = 16
	// writeStepBytes is the size of a write to a broker that sends no reports. One that takes blockedWriteMin has waited
	// for the peer, and was not just copied into a buffer.
	writeStepBytes  = 32 << 10
	blockedWriteMin = 10 * time.Millisecond
	// extensionMaxAge is how long a doubled timeout is remembered.
	extensionMaxAge = 10 * time.Minute
)

var errSilent = errors.New("broker does not respond")

// link is what the connections of a Client know about the network that they share.
type link struct {
	mu         sync.Mutex
	heard      time.Time // when a connection last found that it had received bytes
	answered   time.Time // when the newest ping was sent that has been answered
	extensions int       // BrokerTimeouts that are added for a busy connection without reports
	extended   time.Time
}

func (l *link) noteHeard(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heard = now
}

func (l *link) noteAnswered(sent time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if sent.After(l.answered) {
		l.answered = sent
	}
}

// congested reports whether a shared queue can explain that nothing has been received since a ping.
func (l *link) congested(pinged, now time.Time, timeout time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Sub(l.heard) <= timeout/2 && l.answered.Sub(pinged) <= timeout/silenceChecks
}

// extend reports whether a busy connection without reports gets more time after that many timeouts. If not, the next one does.
func (l *link) extend(timeouts int, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.extended) > extensionMaxAge {
		l.extensions = 0
	}
	if timeouts <= l.extensions {
		return true
	}
	l.extensions, l.extended = 2*timeouts-1, now
	return false
}

// dialFunc is the type of Config.DialContext.
type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// dialingConn is the key of the conn in the context of its dial.
type dialingConn struct{}

// watchReads has the sockets of dial report to their conn. That happens below TLS and SASL, so a slow handshake counts.
func watchReads(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &watchedSocket{socket, ctx.Value(dialingConn{}).(*conn)}, nil
	}
}

type watchedSocket struct {
	net.Conn
	owner *conn
}

func (s *watchedSocket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if n > 0 {
		s.owner.heard.Store(true)
		s.owner.reads.Add(1)
	}
	return n, err
}

// requestReports queues the first request of a connection.
func (c *conn) requestReports() {
	millis := min(max(c.pool.config.BrokerTimeout.Milliseconds(), 1), math.MaxInt32)
	_, _ = c.enqueue(wire.KindProgress, &wire.Progress{TimeoutMillis: int32(millis)}, func(_ []byte, err error) { // it fails only with the connection
		c.reports.Store(err == nil)
	})
}

// write writes to the socket, in steps unless the broker is known to send reports.
func (c *conn) write(out []byte) (written int, err error) {
	for err == nil && written < len(out) {
		rest := out[written:]
		var n int
		if c.reports.Load() || len(rest) <= writeStepBytes {
			n, err = c.socket.Write(rest)
		} else {
			began := time.Now()
			n, err = c.socket.Write(rest[:writeStepBytes])
			if err == nil && time.Since(began) >= blockedWriteMin {
				c.heard.Store(true)
				c.uploaded.Store(new(time.Now()))
			}
		}
		written += n
	}
	return written, err
}

// uploading reports whether the connection works, and is busy with sending.
func (c *conn) uploading(now time.Time) bool {
	at := c.uploaded.Load()
	return at != nil && now.Sub(*at) < c.pool.config.BrokerTimeout && !c.failed()
}

// silence is the state of a monitor.
type silence struct {
	checks int       // consecutive ones before which nothing was received
	pinged time.Time // when the last check found bytes, or the connection was opened
}

// monitor pings the broker, which also prevents its idle timeout, and fails a silent connection.
func (c *conn) monitor() {
	checked := time.Now()
	alive := checked // the connection was opened, or has received something, since then
	for s := (silence{pinged: checked}); !c.failed(); {
		r, timeout := c.pool.roster.Load(), c.pool.config.BrokerTimeout
		suspected := r.justFenced(c.address) || r.demoted[c.address].After(alive) && !c.pool.sendsAcksNone()
		if suspected {
			timeout = min(timeout, fencedTimeout)
		}
		select {
		case <-time.After(untilAligned(checked, timeout/silenceChecks)):
			now := time.Now()
			c.checkSilence(&s, now, suspected)
			if s.checks == 0 {
				alive = checked
			}
			checked = now
		case <-r.replaced:
		case <-c.ctx.Done():
		}
	}
}

// checkSilence fails or pings the connection. A suspected broker, which the cluster has given up, gets no extra time.
func (c *conn) checkSilence(s *silence, now time.Time, suspected bool) {
	if c.muted(now) {
		return
	}
	s.checks++
	if c.heard.Swap(false) {
		*s = silence{pinged: now}
		c.pool.link.noteHeard(now)
	}
	if s.checks >= silenceChecks && (suspected || !c.maybeSlow(s, now)) {
		c.fail(errSilent)
		return
	}
	c.ping(now)
}

// muted reports whether the broker has announced that it does not read the connection, because of a quota.
func (c *conn) muted(now time.Time) bool {
	until := c.mutedUntil.Load()
	return until != nil && now.Before(*until)
}

// maybeSlow reports whether something other than a dead connection can explain a silence of BrokerTimeout or more.
func (c *conn) maybeSlow(s *silence, now time.Time) bool {
	timeouts := s.checks / silenceChecks
	switch {
	case timeouts >= timeoutsMax:
		return false
	case c.pool.link.congested(s.pinged, now, c.pool.config.BrokerTimeout):
		return true
	}
	return c.busyWithoutReports() && c.pool.link.extend(timeouts, now)
}

func (c *conn) busyWithoutReports() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.established.Load() && !c.reports.Load() && (c.pendingBytes > inlineBytesMax || c.pool.sendsAcksNone())
}

// ping queues a Ping, unless the last one is still in the output buffer.
func (c *conn) ping(now time.Time) {
	if c.pingQueued.Swap(true) {
		return
	}
	_, err := c.enqueue(wire.KindPing, &wire.Empty{}, func(_ []byte, err error) {
		if err == nil {
			c.pool.link.noteAnswered(now)
		}
	})
	if err == nil {
		c.writable.notify()
	}
}
