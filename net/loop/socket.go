//go:build linux || darwin || freebsd

package loop

import (
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"ringlog/net/stream"
)

// rawSocket is the part of stream.Descriptor that reads and writes a non-blocking descriptor.
type rawSocket struct {
	descriptor int
	more       bool    // the socket may have unread bytes
	vector     *vector // shared by the connections of a loop
}

// Read implements stream.Descriptor.
func (s *rawSocket) Read(p []byte) (int, error) {
	for s.more {
		n, err := unix.Read(s.descriptor, p)
		if err == unix.EINTR {
			continue
		}
		s.more = err == nil && n == len(p)
		return max(n, 0), err
	}
	return 0, unix.EAGAIN
}

// partsMax is how many parts one system call gets (IOV_MAX).
const partsMax = 1024

// Writev implements stream.Descriptor.
func (s *rawSocket) Writev(parts [][]byte) (sent int, err error) {
	for len(parts) > 0 {
		some, bytes := parts[:min(len(parts), partsMax)], 0
		for _, part := range some {
			bytes += len(part)
		}
		n, err := s.vector.Write(uintptr(s.descriptor), some, 0)
		if err == unix.EINTR {
			continue
		}
		if sent += n; err != nil || n < bytes {
			return sent, err
		}
		parts = parts[len(some):]
	}
	return sent, nil
}

// Fd allows direct writes. The descriptor is closed only after Light.Gone or Light.Start has returned.
func (s *rawSocket) Fd() uintptr { return uintptr(s.descriptor) }

// move hands the connection to goroutines under another descriptor, or ends it. The caller then closes this one.
func (s *rawSocket) move(light *stream.Light) {
	var socket *net.TCPConn
	descriptor, err := unix.FcntlInt(uintptr(s.descriptor), unix.F_DUPFD_CLOEXEC, 0)
	if err = os.NewSyscallError("dup", err); err == nil {
		socket, err = connectionOf(descriptor)
	}
	if err != nil {
		light.Gone(fmt.Errorf("loop: moving a connection to goroutines: %w", err))
		return
	}
	light.Start(socket)
}

// duplicate returns another descriptor of a socket.
func duplicate(socket *net.TCPConn) (descriptor int, err error) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return -1, err
	}
	var dupErr error
	err = raw.Control(func(original uintptr) {
		descriptor, dupErr = unix.FcntlInt(original, unix.F_DUPFD_CLOEXEC, 0)
	})
	return descriptor, errors.Join(err, os.NewSyscallError("dup", dupErr))
}

// connectionOf makes a connection of a socket's descriptor, which it takes over.
func connectionOf(descriptor int) (*net.TCPConn, error) {
	file := os.NewFile(uintptr(descriptor), "connection")
	socket, err := net.FileConn(file)
	_ = file.Close() // FileConn has a descriptor of its own
	if err != nil {
		return nil, err
	}
	return socket.(*net.TCPConn), nil
}
