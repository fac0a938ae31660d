package stream

import (
	"os"

	"golang.org/x/sys/unix"

	"ringlog/buffer"
)

// vector is the memory for the list that writev reads.
type vector struct{ list buffer.Vector }

// tryWrite writes what the socket takes of the batch at once. A blocking write follows for the rest, and reports any error.
func (w *writer) tryWrite() int {
	if w.try == nil {
		w.try = func(descriptor uintptr) bool {
			w.tried, _ = w.lent.list.Write(descriptor, w.parts, 0)
			return true
		}
	}
	w.tried = 0
	_ = w.connection.raw.Write(w.try)
	return w.tried
}

// send writes until the reply is out, a part has to be waited for, or the connection is over. While
// the socket is full it holds no memory.
func (l *lentWrite) send(c *connection) error { return c.raw.Write(l.try) }

func (l *lentWrite) writeOnce(descriptor uintptr, parts [][]byte) (sent, spliced int, err error) {
	if sender := l.writer.sender(); sender != nil {
		return sender.Write(descriptor, parts, l.skip)
	}
	sent, err = l.list.Write(descriptor, parts, l.skip)
	return sent, 0, err
}

// attempt writes what the socket takes; false waits until it takes more.
func (l *lentWrite) attempt(descriptor uintptr) bool {
	for l.lend() {
		n, spliced, err := l.writeOnce(descriptor, l.reply.Parts[l.part:l.end])
		l.wrote(n, spliced)
		switch err {
		case nil, unix.EINTR:
		case unix.EAGAIN:
			l.writer.delivery.full = true
			l.giveBack()
			return false
		default:
			l.err = os.NewSyscallError("writev", err)
			return true
		}
	}
	return true
}
