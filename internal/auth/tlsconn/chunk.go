package tlsconn

import (
	"cmp"
	"io"
)

// WriteChunk encrypts the start of the parts, without the first skip bytes, and returns how many bytes it took.
// It then passes the ciphertext to sink, which writes to the connection's socket. By then the parts are no longer
// needed, so sink can free them before it waits for the peer. REQUIRES: the handshake is complete.
func (c *Conn) WriteChunk(sink io.Writer, parts [][]byte, skip int) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	s := &c.socket
	n, err := c.encrypt(parts, skip, s.hold())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holding = false
	return n, cmp.Or(err, s.uncorkTo(sink))
}

// hold is a cork under which nothing is sent. It returns how much plaintext to encrypt: a block's worth, or without
// a block one record, which waits in the backlog.
func (s *socket) hold() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holding, s.out = true, borrow(); s.out == nil {
		return recordBytes
	}
	return blockBytes / recordBytes * recordBytes
}
