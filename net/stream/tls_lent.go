package stream

import (
	"os"
	"syscall"
)

// transmit is send with or without TLS. While the socket is full, a TLS write holds only one chunk of ciphertext.
func (l *lentWrite) transmit(c *connection) error {
	if c.tls == nil {
		return l.send(c)
	}
	sink := &c.tls.sink
	if sink.try == nil {
		sink.lent, sink.try = l, sink.attempt
	}
	for l.lend() {
		n, err := c.tls.WriteChunk(sink, l.reply.Parts[l.part:l.end], l.skip)
		if l.wrote(n, 0); err != nil {
			return err
		}
	}
	return nil
}

// lentSink writes the ciphertext of a lent reply, and returns the loan before it waits for the peer.
type lentSink struct {
	lent   *lentWrite
	try    func(descriptor uintptr) bool // attempt, bound once
	unsent []byte
	err    error
}

func (s *lentSink) Write(p []byte) (n int, err error) {
	s.unsent = p
	if err = s.lent.writer.connection.raw.Write(s.try); err == nil {
		err = s.err
	}
	n, s.unsent = len(p)-len(s.unsent), nil
	return n, err
}

// attempt writes what the socket takes; false waits until it takes more.
func (s *lentSink) attempt(descriptor uintptr) bool {
	for len(s.unsent) > 0 && s.err == nil {
		switch n, err := syscall.Write(int(descriptor), s.unsent); err {
		case nil:
			s.unsent = s.unsent[n:]
		case syscall.EINTR:
		case syscall.EAGAIN:
			s.lent.writer.delivery.full = true
			s.lent.giveBack()
			return false
		default:
			s.err = os.NewSyscallError("write", err)
		}
	}
	return true
}
