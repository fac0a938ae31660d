package loop

import (
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"ringlog/net/stream"
)

// loop is one event loop: what its connections share, and the list of those that have to
// be looked at.
type loop struct {
	epoll int
	count atomic.Int64 // of members, including those that are not open yet
	signalList

	// The rest, and the members, belong to the holder of runner.mu.
	members map[int]*member // by descriptor
	scratch stream.Scratch
	vector  vector
}

func newLoop() (*loop, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	bell, err := newBell(epoll)
	if err != nil {
		_ = unix.Close(epoll)
		return nil, err
	}
	return &loop{epoll: epoll, signalList: signalList{bell: bell}, members: map[int]*member{}}, nil
}

// handle is one iteration. An event that another thread has handled meanwhile costs only an empty read.
func (l *loop) handle(events []unix.EpollEvent) {
	for _, event := range events {
		if m := l.members[int(event.Fd)]; m != nil {
			m.received()
		}
	}
	if l.answering.Load() {
		l.answer()
	}
}
