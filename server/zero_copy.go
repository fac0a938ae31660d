package server

import (
	"net"
	"syscall"

	"ringlog/internal/auth/tlsconn"
	"ringlog/internal/base/stripe"
	"ringlog/net/stream"
	"ringlog/net/zerocopy"
)

const zeroCopySetting = "ringlog.network.zero.copy"

// pinnedBytes is how much memory sockets may keep alive beyond the budget.
func (b budget) pinnedBytes() int64 { return min(b.TailBytes/4, 512<<20) }

// zeroCopy is the broker's use of package zerocopy.
type zeroCopy struct {
	splicer                         *zerocopy.Splicer // nil when responses are copied
	followerSpliced, followerCopied stripe.Counter
}

// openZeroCopy decides how cached records are sent, and logs the decision.
func (s *Server) openZeroCopy() {
	log := s.config.Logger
	if s.config.DisableZeroCopy {
		log.Info("zero-copy sends are off", "reason", zeroCopySetting+" is false")
		return
	}
	splicer, err := zerocopy.New(zerocopy.Pools(s.pools.tails), s.config.budget.pinnedBytes())
	if err != nil {
		log.Info("zero-copy sends are off", "reason", err.Error())
		return
	}
	s.zeroCopy.splicer = splicer
	log.Info("zero-copy sends are on", "pinned_bytes_max", s.config.budget.pinnedBytes())
}

// close must follow the shutdown of the listeners and of replication.
func (z *zeroCopy) close() {
	if z.splicer != nil {
		z.splicer.Close()
	}
}

// senders returns the value of stream.Options.NewSender.
func (z *zeroCopy) senders() func(local, remote net.Addr) stream.Sender {
	if z.splicer == nil {
		return nil
	}
	return func(local, remote net.Addr) stream.Sender { return z.splicer.NewSender(local, remote) }
}

func (z *zeroCopy) pinnedBytes() int64 {
	if z.splicer == nil {
		return 0
	}
	return z.splicer.PinnedBytes()
}

func (z *zeroCopy) limitedBytes() int64 {
	if z.splicer == nil {
		return 0
	}
	return z.splicer.LimitedBytes()
}

// serveFollower replicates to a follower.
func (s *Server) serveFollower(broker int32, conn net.Conn) {
	c := &followerConn{Conn: conn, counters: &s.zeroCopy}
	if socket, plaintext := conn.(*net.TCPConn); plaintext && s.zeroCopy.splicer != nil {
		if raw, err := socket.SyscallConn(); err == nil {
			c.raw, c.sender, c.try = raw, s.zeroCopy.splicer.NewSender(conn.LocalAddr(), conn.RemoteAddr()), c.attempt
		}
	}
	s.broker.ServeReplication(broker, c)
}

// followerConn is a connection that tlsconn.WriteBuffers writes to without copying, where possible.
type followerConn struct {
	net.Conn
	counters *zeroCopy
	raw      syscall.RawConn
	sender   *zerocopy.Sender // nil when the bytes are copied
	try      func(uintptr) bool

	// The write in progress.
	parts      net.Buffers
	sent, size int
	err        error
}

// Unwrap implements replication.CountingConn.
func (c *followerConn) Unwrap() net.Conn { return c.Conn }

// CountWritten implements replication.CountingConn.
func (c *followerConn) CountWritten(bytes int) { c.counters.followerCopied.Add(int64(bytes)) }

// WriteBuffers implements tlsconn.BuffersWriter.
func (c *followerConn) WriteBuffers(parts *net.Buffers) (int64, error) {
	if c.sender == nil {
		n, err := tlsconn.WriteBuffers(c.Conn, parts)
		c.counters.followerCopied.Add(n)
		return n, err
	}
	c.parts, c.sent, c.size = *parts, 0, 0
	for _, part := range c.parts {
		c.size += len(part)
	}
	if err := c.raw.Write(c.try); err != nil {
		c.err = err
	}
	c.parts, *parts = nil, nil
	return int64(c.sent), c.err
}

// attempt returns false to wait until the socket is writable.
func (c *followerConn) attempt(descriptor uintptr) bool {
	for c.sent < c.size && c.err == nil {
		sent, spliced, err := c.sender.Write(descriptor, c.parts, c.sent)
		if err == syscall.EAGAIN {
			return false
		}
		c.sent, c.err = c.sent+sent, err
		c.counters.followerSpliced.Add(int64(spliced))
		c.counters.followerCopied.Add(int64(sent - spliced))
	}
	return true
}
