package stream

// TLS on an event loop. The handshake is complete before the loop gets the connection. For each event the loop reads
// once and decrypts every complete record into its Scratch, so no request can stay hidden in the TLS layer, where
// polling would not see it. The frame reader takes the plaintext as it takes bytes that a loop has read ahead.
// A connection that exceeds the record budget of Decrypt moves to goroutines, which read the rest.

import (
	"io"
	"slices"
	"syscall"

	"ringlog/internal/auth/tlsconn"
)

const (
	// ciphertextBytes is the size of a loop's read. With the end of an earlier record, its plaintext fits one block.
	ciphertextBytes = readAheadBytesMax - smallFrameBytesMax
	// A loop encrypts encryptBytes for one write, and catchUpBytes more for a consumer that has fallen behind. Smaller
	// writes restore that reserve. Beyond it the connection becomes heavy, so bulk encryption gets its own goroutine.
	encryptBytes = 128 << 10
	catchUpBytes = 4 << 20
)

// writeOnLoop is Descriptor.Writev with TLS.
func (t *tlsConn) writeOnLoop(parts [][]byte) (sent int, err error) {
	sent, err = t.TryWrite(parts, encryptBytes+catchUpBytes-t.excess)
	t.excess = max(t.excess+sent-encryptBytes, 0)
	return sent, err
}

// source is the read side of a Descriptor.
type source interface {
	Buffered() int
	Read(p []byte) (n int, err error)
}

// decrypted is the source of a TLS connection during one event.
type decrypted struct {
	ciphertext, plaintext []byte
	unread                []byte // of plaintext
	err                   error  // follows unread
	// poolShort outlasts the event. It is set when the pool had no room for a connection's plaintext.
	poolShort bool
}

func (d *decrypted) Buffered() int { return len(d.unread) }

func (d *decrypted) Read(p []byte) (int, error) {
	if len(d.unread) == 0 {
		return 0, syscall.EAGAIN
	}
	n := copy(p, d.unread)
	d.unread = d.unread[n:]
	return n, nil
}

// readLimit is small from a failed allocation until the pool has room again, because plaintext that finds no room
// waits on the Go heap. At other times it does not touch the pool.
func (d *decrypted) readLimit(r *reader) int {
	if d.poolShort {
		pool := r.connection.listener.options.Pool
		block := pool.TryGetSparing(min(r.end-r.start+readAheadBytesMax, pool.MaxBytes()), reserveBytes(pool))
		if block == nil {
			return readAheadBytesMin
		}
		block.Release()
		d.poolShort = false
	}
	return ciphertextBytes
}

func (d *decrypted) fill(t *tlsConn, from source, limit int) {
	limit = max(limit, from.Buffered())
	d.ciphertext = slices.Grow(d.ciphertext[:0], limit)
	var readErr error
	for readErr == nil && len(d.ciphertext) < limit {
		var n int
		if n, readErr = from.Read(d.ciphertext[len(d.ciphertext):limit]); n == 0 && readErr == nil {
			readErr = io.EOF
		}
		d.ciphertext = d.ciphertext[:len(d.ciphertext)+n]
	}
	d.plaintext, d.err = t.Decrypt(d.plaintext[:0], d.ciphertext)
	if d.unread = d.plaintext; d.err == nil && readErr != syscall.EAGAIN {
		d.err = readErr
	}
}

// source returns where the connection's frames come from.
func (l *Light) source() source {
	if l.connection.tls != nil {
		return &l.scratch.decrypted
	}
	return l.descriptor
}

// openTLS hands the TLS layer, if any, to the loop. It returns false if that loop cannot carry it.
func (l *Light) openTLS() bool {
	t := l.connection.tls
	if t == nil {
		return true
	}
	if _, shared := l.descriptor.(sharedDescriptor); !shared {
		return false
	}
	t.Detach(func(p []byte) (int, error) { return syscall.Write(int(l.descriptor.(sharedDescriptor).Fd()), p) })
	t.unpolled = true
	l.descriptor.Signal()
	return true
}

// decryptAndReceive is receive with or without TLS.
func (l *Light) decryptAndReceive() (failure error, heavy bool) {
	t, d := l.connection.tls, &l.scratch.decrypted
	if t == nil {
		return l.receive()
	}
	t.unpolled = false
	d.fill(t, l.descriptor, d.readLimit(&l.connection.reader))
	if len(d.unread) > 0 {
		_, heavy = l.receive() // its source does not fail
		l.connection.noteUnserved(len(d.unread))
	}
	if len(l.connection.reader.early) > 0 {
		d.poolShort = true
	}
	if d.err == tlsconn.ErrRecordBudget {
		return nil, true
	}
	return d.err, heavy
}
