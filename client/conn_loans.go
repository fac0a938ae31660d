package client

// Large batches are not copied to a connection's output buffer. They lend their memory, and the writer sends it from
// where it is. An attempt can end before the writer is done with that memory: the connection fails, or the response
// is early. The batch then moves to a copy, so lent bytes never change and nobody waits for the writer.

import (
	"bytes"
	"net"
	"sync/atomic"

	wire "ringlog/internal/nativewire"
)

const (
	// loanBytesMin is the smallest batch that is lent.
	loanBytesMin = 16 << 10
	// loanStepBytes is how much is gathered for one write. Its loans end together, and should do so before their responses.
	loanStepBytes = 256 << 10
)

// loan is memory that is written after the first at bytes of the output buffer.
type loan struct {
	at    int
	bytes []byte
}

// lending is the part of a conn that tracks loans. They are numbered from 1, and end in that order.
type lending struct {
	loans      []loan // for conn.out; guarded by conn.mu, as is loansBegun
	loansBegun uint64
	loansEnded atomic.Uint64

	// These belong to the goroutine that is writing.
	writingLoans     []loan
	parts, unwritten net.Buffers
}

// enqueueBatch is enqueue for a batch. REQUIRES: Producer.mu.
func (c *conn) enqueueBatch(b *batch) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var lent []byte
	if len(b.request.Batch) >= loanBytesMin {
		lent, b.request.Batch = b.request.Batch, nil
	}
	_, err := c.enqueueLocked(wire.KindProduce, &b.request, len(lent), b.respond)
	if lent == nil {
		return err
	}
	b.request.Batch = lent
	if err == nil {
		c.loans = append(c.loans, loan{len(c.out), lent})
		c.loansBegun++
		b.loan = c.loansBegun
	}
	return err
}

// endLoan lets the batch change or reuse its memory after an attempt. REQUIRES: Producer.mu.
func (b *batch) endLoan() {
	if b.loan != 0 && b.loan > b.partition.conn.loansEnded.Load() {
		b.builder.Detach()
		b.request.Batch = bytes.Clone(b.request.Batch)
	}
	b.loan = 0
}

// writeWithLoans writes out and writingLoans. It returns how much of out is known to be written.
func (c *conn) writeWithLoans(out []byte) (written int, err error) {
	defer clear(c.writingLoans)
	for loans := c.writingLoans; len(loans) > 0; {
		c.parts = c.parts[:0]
		count, at := 0, written
		for lentBytes := 0; count < len(loans) && lentBytes < loanStepBytes; count++ {
			l := loans[count]
			c.parts = append(c.parts, out[at:l.at], l.bytes)
			at, lentBytes = l.at, lentBytes+len(l.bytes)
		}
		if err := c.writeParts(); err != nil {
			return written, err
		}
		c.loansEnded.Add(uint64(count))
		written, loans = at, loans[count:]
	}
	n, err := c.write(out[written:])
	return written + n, err
}

// writeParts writes c.parts, with one system call if the socket can.
func (c *conn) writeParts() error {
	defer clear(c.parts)
	if plain := c.plainSocket(); plain != nil && c.reports.Load() {
		c.unwritten = c.parts
		_, err := c.unwritten.WriteTo(plain)
		return err
	}
	for _, part := range c.parts {
		if _, err := c.write(part); err != nil {
			return err
		}
	}
	return nil
}

// plainSocket returns nil if TLS or Config.DialContext has wrapped the socket. A wrapper that embeds a TCPConn inherits
// its vectored write, which would bypass the wrapper's Write.
func (c *conn) plainSocket() (plain *net.TCPConn) {
	if watched, ok := c.socket.(*watchedSocket); ok {
		plain, _ = watched.Conn.(*net.TCPConn)
	}
	return plain
}
