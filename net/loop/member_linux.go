package loop

import (
	"os"

	"golang.org/x/sys/unix"

	"ringlog/net/stream"
)

// member is a connection at its loop: stream.Descriptor. All but Signal and Fd belongs to
// the loop.
type member struct {
	rawSocket // valid until gone
	signal
	light *stream.Light
	loop  *loop
	// opened says that the loop watches the socket; gone, that this is over.
	opened, gone bool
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
	switch {
	case m.gone:
	case m.opened:
		m.act(m.light.Signalled(&m.loop.scratch))
	default:
		m.open()
	}
}

func (m *member) act(verdict stream.Verdict) {
	switch verdict {
	case stream.End:
		m.end(nil)
	case stream.Move:
		m.move(m.light)
		m.leave()
	}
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
