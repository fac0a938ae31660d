// Package tlsclose sends TLS's close_notify without waiting for the peer. Without the alert, OpenSSL reports a truncated
// stream. crypto/tls sends it with a blocking write, so a peer that has stopped reading would hold up whoever closes.
package tlsclose

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
)

// Notifier belongs to one connection, whose ciphertext must pass through Write.
type Notifier struct{ closing, failed atomic.Bool }

// Notify interrupts a blocked write, or else sends the alert if the socket has room. secured may be nil.
func (n *Notifier) Notify(secured *tls.Conn) {
	if secured != nil {
		n.StopWaiting()
		_ = secured.SetWriteDeadline(time.Unix(1, 0))
		_ = secured.CloseWrite() // the peer may be gone, or the handshake incomplete
	}
}

// StopWaiting makes later writes fail if the socket is full. It is for a connection that net/http is closing.
func (n *Notifier) StopWaiting() { n.closing.Store(true) }

// Write is socket.Write. It sends nothing after a failed write, which may have ended within a record.
func (n *Notifier) Write(socket io.Writer, p []byte) (sent int, err error) {
	if n.failed.Load() {
		return 0, net.ErrClosed
	}
	if conn, ok := socket.(syscall.Conn); ok && n.closing.Load() && runtime.GOOS != "windows" {
		sent, err = tryWrite(conn, p)
	} else {
		sent, err = socket.Write(p)
	}
	if err != nil {
		n.failed.Store(true)
	}
	return sent, err
}

func tryWrite(conn syscall.Conn, p []byte) (sent int, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	if closed := raw.Control(func(descriptor uintptr) { sent, err = write(syscall.Write, descriptor, p) }); closed != nil {
		return 0, closed
	}
	if err == nil && sent < len(p) {
		return sent, io.ErrShortWrite
	}
	return max(sent, 0), os.NewSyscallError("write", err)
}

// write lets package client compile on Windows, where a descriptor has another type.
func write[D ~int | ~uintptr](call func(D, []byte) (int, error), descriptor uintptr, p []byte) (int, error) {
	return call(D(descriptor), p)
}
