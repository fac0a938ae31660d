package tlsconn

import (
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"

	"ringlog/internal/base/limits"
	"ringlog/internal/base/tlsclose"
)

const (
	headerBytes = 5
	blockBytes  = 136 << 10 // eight records and their overhead
	// blocksMax bounds what stalled connections can hold. Without a block, records move one at a time.
	blocksMax = 128
)

type block [blockBytes]byte

var (
	freeBlocks sync.Pool
	liveBlocks atomic.Int32 // not yet garbage collected, so a closed connection need not return its block
)

// borrow returns nil if all blocks are in use.
func borrow() *block {
	b, _ := freeBlocks.Get().(*block)
	if b == nil && !limits.TLSBuffers.CountIf(liveBlocks.Load() >= blocksMax) {
		liveBlocks.Add(1)
		b = new(block)
		runtime.AddCleanup(b, func(live *atomic.Int32) { live.Add(-1) }, &liveBlocks)
	}
	return b
}

// socket buffers ciphertext between crypto/tls and the network.
type socket struct {
	net.Conn

	// crypto/tls serializes reads.
	unread []byte // part of idle or of in
	left   int    // bytes of the current record that Read has yet to return
	in     *block
	idle   [2 << 10]byte // waits for the next record

	mu       sync.Mutex // a reader writes too: alerts and key updates
	out      *block     // set while corked
	buffered int
	holding  bool   // nothing is sent: see WriteChunk
	backlog  []byte // what a non-blocking write has left
	writeErr error

	notifier tlsclose.Notifier
}

// Read stops at the end of each record. Otherwise crypto/tls would grow its
// input buffer, which it never shrinks, to several records.
func (s *socket) Read(p []byte) (n int, err error) {
	if s.left == 0 {
		if err := s.nextRecord(); err != nil {
			return 0, err
		}
	}
	p = p[:min(len(p), s.left)]
	if len(s.unread) == 0 {
		if s.in = borrow(); s.in == nil {
			n, err = s.Conn.Read(p)
			s.left -= n
			return n, err
		}
		err = s.fill(s.in[:])
	}
	n = copy(p, s.unread)
	s.unread, s.left = s.unread[n:], s.left-n
	if len(s.unread) < headerBytes && s.in != nil {
		s.unread = append(s.idle[:0], s.unread...)
		freeBlocks.Put(s.in)
		s.in = nil
	}
	return n, err
}

// nextRecord waits for a record header, which crypto/tls then validates.
func (s *socket) nextRecord() error {
	for len(s.unread) < headerBytes {
		if err := s.fill(s.idle[:]); err != nil {
			return err
		}
	}
	if !s.chargeRecord() {
		return syscall.EAGAIN
	}
	s.left = headerBytes + int(binary.BigEndian.Uint16(s.unread[3:]))
	return nil
}

// fill moves the unread bytes to space and reads more after them.
func (s *socket) fill(space []byte) error {
	kept := copy(space, s.unread)
	n, err := s.Conn.Read(space[kept:])
	if s.unread = space[:kept+n]; n > 0 {
		return nil // the next read repeats any error
	}
	return err
}

// Write takes one record while the socket is corked.
func (s *socket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.buffered+len(p) > blockBytes {
		s.flush(s.Conn)
	}
	switch {
	case s.writeErr != nil:
		return 0, s.writeErr
	case s.out == nil:
		s.send(s.Conn, p)
		return len(p), s.writeErr
	}
	s.buffered += copy(s.out[s.buffered:], p)
	return len(p), nil
}

func (s *socket) flush(w io.Writer) {
	var records []byte
	if s.buffered > 0 {
		records, s.buffered = s.out[:s.buffered], 0
	}
	s.send(w, records)
}

// cork holds writes back until a block is full or uncork is called.
func (s *socket) cork() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out = borrow()
}

func (s *socket) uncork() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.uncorkTo(s.Conn)
}

// uncorkTo sends what was held back to w. REQUIRES: s.mu.
func (s *socket) uncorkTo(w io.Writer) error {
	if s.flush(w); s.out != nil {
		freeBlocks.Put(s.out)
		s.out = nil
	}
	return s.writeErr
}
