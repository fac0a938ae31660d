package stream

// senderBytesMin is the size below which a loop writes replies itself.
const senderBytesMin = 32 << 10

// Sender writes large replies of one connection, and may hand their memory to the kernel instead of copying it.
type Sender interface {
	// Write sends what the non-blocking socket takes of parts, without the first skip bytes. spliced is the
	// part of sent that was not copied. The error is EAGAIN when the socket takes nothing.
	Write(descriptor uintptr, parts [][]byte, skip int) (sent, spliced int, err error)
}

// sender returns the connection's Sender, or nil. REQUIRES: w.mu.
func (w *writer) sender() Sender {
	c := w.connection
	if create := c.listener.options.NewSender; w.large == nil && create != nil {
		w.large = create(c.local, c.remote)
	}
	return w.large
}

// writev writes parts of the given total size to a loop's socket.
func (l *Light) writev(parts [][]byte, bytes int) (sent, spliced int, err error) {
	if t := l.connection.tls; t != nil {
		sent, err = t.writeOnLoop(parts)
		return sent, 0, err
	}
	if shared, ok := l.descriptor.(sharedDescriptor); ok && bytes >= senderBytesMin {
		if sender := l.connection.writer.sender(); sender != nil {
			return sender.Write(shared.Fd(), parts, 0)
		}
	}
	sent, err = l.descriptor.Writev(parts)
	return sent, 0, err
}
