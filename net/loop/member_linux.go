package loop

import (
	"fmt"
	"net"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"ringlog/net/stream"
)

// member is a connection at its loop: stream.Descriptor. All but Signal and Fd belongs to
// the loop.
type member struct {
	light *stream.Light
	loop  *loop
	// descriptor is valid until gone.
	descriptor int
	// opened says that the loop watches the socket; gone, that this is over.
	opened, gone bool
	// more says that the socket may have unread bytes.
	more bool

	// isSignalled says that the member is on the loop's list, or on its way there, by next.
	isSignalled atomic.Bool
	next        *member
}

func (m *member) watch(operation int, events uint32) error {
	event := unix.EpollEvent{Events: events, Fd: int32(m.descriptor)}
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(m.loop.epoll, operation, m.descriptor, &event))
}

func (m *member) open() {
	m.opened, m.loop.members[m.descriptor] = true, m
	if err := m.watch(unix.EPOLL_CTL_MOD, unix.EPOLLIN); err != nil {
		m.end(err)
		return
	}
	m.act(m.light.Open(m))
}

// received handles any event of the socket: the read reports a hangup or an error.
func (m *member) received() {
	m.more = true
	m.act(m.light.Received(&m.loop.scratch))
}

// signalledNow looks at a member that had called Signal.
func (m *member) signalledNow() {
	if m.opened {
		m.act(m.light.Signalled(&m.loop.scratch))
	} else {
		m.open()
	}
}

func (m *member) act(verdict stream.Verdict) {
	switch verdict {
	case stream.End:
		m.end(nil)
	case stream.Move:
		socket, err := m.duplicate()
		if err != nil {
			m.end(fmt.Errorf("loop: moving a connection to goroutines: %w", err))
			return
		}
		m.light.Start(socket)
		m.leave()
	}
}

// duplicate returns the socket under another descriptor, for goroutines.
func (m *member) duplicate() (*net.TCPConn, error) {
	descriptor, err := unix.FcntlInt(uintptr(m.descriptor), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("dup", err)
	}
	return connectionOf(descriptor)
}

func (m *member) end(err error) {
	m.light.Gone(err)
	m.leave()
}

func (m *member) leave() {
	m.gone = true
	delete(m.loop.members, m.descriptor)
	m.loop.count.Add(-1)
	_ = m.watch(unix.EPOLL_CTL_DEL, 0) // closing does not remove it while a duplicate is open
	_ = unix.Close(m.descriptor)
}

// Buffered implements stream.Descriptor. The loop reads nothing ahead.
func (m *member) Buffered() int { return 0 }

// Read implements stream.Descriptor.
func (m *member) Read(p []byte) (int, error) {
	for m.more {
		n, err := unix.Read(m.descriptor, p)
		if err == unix.EINTR {
			continue
		}
		m.more = err == nil && n == len(p)
		return max(n, 0), err
	}
	return 0, unix.EAGAIN
}

// partsMax is how many parts one system call gets (IOV_MAX).
const partsMax = 1024

// Writev implements stream.Descriptor.
func (m *member) Writev(parts [][]byte) (sent int, err error) {
	for len(parts) > 0 {
		some, bytes := parts[:min(len(parts), partsMax)], 0
		for _, part := range some {
			bytes += len(part)
		}
		n, err := m.loop.vector.Write(uintptr(m.descriptor), some, 0)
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
func (m *member) Fd() uintptr { return uintptr(m.descriptor) }

// Signal implements stream.Descriptor.
func (m *member) Signal() {
	if !m.isSignalled.Swap(true) {
		m.loop.push(m)
	}
}
