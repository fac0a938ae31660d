package tlsconn

// Between Detach and Attach a Conn never waits, so an event loop can drive it. The loop reads the socket itself and
// passes the bytes to Decrypt. TryWrite encrypts before it knows what the socket takes, and a record cannot be taken back.
// So the rest stays in a backlog, its plaintext is reported as not written, and the caller's retry sends the backlog instead.

import (
	"errors"
	"io"
	"net"
	"slices"
	"syscall"
)

const (
	// tryBytes is how much TryWrite encrypts for one system call.
	tryBytes = 4 * recordBytes
	// backlogBytesMax leaves room for the records' overhead, and for replies to key updates.
	backlogBytesMax = tryBytes + recordBytes
	// recordBudget is how many records one Decrypt takes. One without plaintext counts as controlCost records,
	// because a key update derives keys and may write.
	recordBudget = 1024
	controlCost  = 64
)

// ErrRecordBudget means that Decrypt has kept records, which Read returns after Attach.
var ErrRecordBudget = errors.New("tls: too many records for an event loop")

var errBacklog = errors.New("tls: peer requests key updates but does not read")

// detached stands in for the network while an event loop owns the socket.
type detached struct {
	net.Conn // for its addresses
	socket   *socket
	write    func([]byte) (int, error)
	budget   int // what is left of recordBudget
}

// chargeRecord reports whether another record may be read. Decrypt corrects the charge if it has plaintext.
func (s *socket) chargeRecord() bool {
	d, ok := s.Conn.(*detached)
	if !ok {
		return true
	}
	d.budget -= controlCost
	return d.budget >= 0
}

// Read returns a temporary error, after which crypto/tls keeps a partial record.
func (*detached) Read([]byte) (int, error) { return 0, syscall.EAGAIN }

// Write is called with socket.mu held.
func (d *detached) Write(p []byte) (int, error) {
	n, err := d.write(p)
	if err != nil && err != syscall.EAGAIN && err != syscall.EINTR {
		return 0, err
	}
	d.socket.backlog = append(d.socket.backlog, p[max(n, 0):]...)
	return len(p), nil
}

// send writes ciphertext after the backlog. REQUIRES: s.mu.
func (s *socket) send(w io.Writer, p []byte) {
	if s.holding {
		s.backlog = append(s.backlog, p...)
		return
	}
	if len(s.backlog) > 0 {
		p, s.backlog = append(s.backlog, p...), nil
	}
	if len(p) > 0 && s.writeErr == nil {
		_, s.writeErr = s.notifier.Write(w, p)
	}
	if len(s.backlog) > backlogBytesMax {
		s.backlog, s.writeErr = nil, errBacklog
	}
}

func (s *socket) backlogged() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.backlog) > 0
}

// Detach makes c write through a non-blocking write(2), and read only what Decrypt is given.
// REQUIRES: the handshake is complete, and no other call is in progress.
func (c *Conn) Detach(write func([]byte) (int, error)) {
	c.socket.Conn = &detached{Conn: c.socket.Conn, socket: &c.socket, write: write}
}

// Attach returns to blocking I/O on conn, which continues the same stream. REQUIRES: no call but NotifyClose is in progress.
func (c *Conn) Attach(conn net.Conn) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.socket.Conn = conn
}

// Decrypt appends the plaintext of all complete records to dst, including those that arrived with the handshake.
// The caller may reuse ciphertext. Plaintext that precedes an error is valid. REQUIRES: c is detached.
func (c *Conn) Decrypt(dst, ciphertext []byte) ([]byte, error) {
	s, d := &c.socket, c.socket.Conn.(*detached)
	d.budget = recordBudget + controlCost - 1
	if len(s.unread) > 0 {
		ciphertext = slices.Concat(s.unread, ciphertext)
	}
	for s.unread = ciphertext; ; {
		dst = slices.Grow(dst, recordBytes)
		n, err := c.Read(dst[len(dst):cap(dst)])
		if dst = dst[:len(dst)+n]; d.budget < 0 {
			s.unread = slices.Clone(s.unread)
			return dst, ErrRecordBudget
		}
		if err == syscall.EAGAIN {
			return dst, nil // at most a partial header is unread, and fill has copied that
		}
		if err != nil {
			s.unread = nil
			return dst, err
		}
		d.budget += controlCost - 1
	}
}

// TryWrite writes the parts until the socket is full or about limit bytes are sent. After a short count, the next write
// must begin with the rest. REQUIRES: c is detached.
func (c *Conn) TryWrite(parts [][]byte, limit int) (sent int, err error) {
	for sent < limit {
		n, err := c.writeRange(parts, sent, tryBytes)
		if err != nil {
			return sent, err
		}
		if c.socket.backlogged() {
			c.encrypted += n
			break
		}
		if sent += n; n < tryBytes {
			break
		}
	}
	return sent, nil
}

// AwaitsRetry reports whether TryWrite has encrypted bytes that it did not count. It must not be called during a write.
func (c *Conn) AwaitsRetry() bool { return c.encrypted > 0 }
