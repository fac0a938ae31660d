package stream

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"ringlog/frontend"
	"ringlog/internal/auth/tlsconn"
)

const handshakeTimeout = 10 * time.Second

// tlsConn is the TLS layer of a connection.
type tlsConn struct {
	*tlsconn.Conn
	first [512]byte // receives the start of a frame, so that an idle connection holds no pool memory
	// unpolled says that requests may have been read with the handshake, for which the loop gets no event.
	unpolled bool
	// unserved says that a request was read and dropped, as at shutdown.
	unserved bool
	// excess is the used part of catchUpBytes. Owner: the writer.
	excess int
	sink   lentSink
}

// PeerCertificate implements frontend.SecureConn.
func (c *connection) PeerCertificate() *x509.Certificate {
	if c.tls != nil {
		if chains := c.tls.ConnectionState().VerifiedChains; len(chains) > 0 {
			return chains[0][0]
		}
	}
	return nil
}

func (c *connection) needsHandshake() bool { return c.listener.options.TLS != nil && c.tls == nil }

// handshake starts TLS, or ends the connection. It runs before a loop or a reader has the socket.
func (c *connection) handshake(socket *net.TCPConn) {
	c.tls = &tlsConn{Conn: tlsconn.Server(socket, c.listener.options.TLS)}
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	c.cancelHandshake.Store(&cancel)
	defer c.cancelHandshake.Store(nil)
	if c.closed.Load() || c.draining.Load() {
		cancel()
	}
	switch err := c.tls.HandshakeContext(ctx); {
	case errors.Is(err, io.EOF):
		c.end(c.ended(err))
	case err != nil:
		c.end(c.ended(fmt.Errorf("%w: %w", frontend.ErrHandshake, err)))
	}
}

// interruptHandshake is called after closed or draining was set.
func (c *connection) interruptHandshake() {
	if cancel := c.cancelHandshake.Load(); cancel != nil {
		(*cancel)()
	}
}

// read waits for input and leaves the outcome where readOnce does.
func (r *reader) read() (err error) {
	t := r.connection.tls
	switch {
	case t == nil:
		return r.connection.raw.Read(r.attempt)
	case len(r.early) > 0:
	case r.start < r.end:
		r.arrival.awaitBytes()
		if r.count, err = t.Read(r.block.Bytes()[r.end:r.limit]); r.count > 0 {
			return nil // the next read repeats any error
		}
		return err
	default:
		r.releaseBlock()
		n, err := t.Read(t.first[:])
		if n == 0 {
			return err
		}
		r.early = t.first[:n]
	}
	r.readOnce(0) // takes early and does not use the descriptor
	return nil
}

func (w *writer) writeParts() (int64, error) {
	if t := w.connection.tls; t != nil {
		w.delivery.full = true // TLS hides whether it waits
		return t.WriteParts(w.parts, 0)
	}
	sent := w.tryWrite()
	skip := sent
	for w.buffers = w.parts; len(w.buffers) > 0 && len(w.buffers[0]) <= skip; w.buffers = w.buffers[1:] {
		skip -= len(w.buffers[0])
	}
	if len(w.buffers) == 0 {
		return int64(sent), nil
	}
	w.delivery.full, w.buffers[0] = true, w.buffers[0][skip:]
	n, err := w.buffers.WriteTo(w.connection.socket)
	return int64(sent) + n, err
}
