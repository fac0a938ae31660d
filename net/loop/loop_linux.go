package loop

import (
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"ringlog/buffer"
	"ringlog/net/stream"
)

// loop is one event loop: what its connections share, and the list of those that have to
// be looked at.
type loop struct {
	epoll int
	count atomic.Int64 // of members, including those that are not open yet

	// signalled is the list of members that called Signal, last first. Anybody pushes;
	// the loop takes all at once.
	signalled atomic.Pointer[member]
	// answering says that the loop has been rung for, or is at the list: who pushes then need not
	// ring. Whoever moves it to true rings; the loop moves it back, and looks once more.
	answering atomic.Bool
	bell      *bell

	// The rest, and the members, belong to the holder of runner.mu.
	members map[int]*member // by descriptor
	scratch stream.Scratch
	vector  buffer.Vector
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
	return &loop{epoll: epoll, bell: bell, members: map[int]*member{}}, nil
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

// push puts m on the list. Any goroutine calls it, for a member that is not on it.
func (l *loop) push(m *member) {
	for {
		first := l.signalled.Load()
		m.next = first
		if l.signalled.CompareAndSwap(first, m) { // publication: the loop may take m from here on
			break
		}
	}
	if !l.answering.Load() && !l.answering.Swap(true) {
		l.bell.ring()
	}
}

// answersMax is how often the loop goes through its list before it looks at its sockets again.
const answersMax = 8

// answer looks at all members on the list, and at those that are put there meanwhile. REQUIRES:
// called during an iteration, with answering set.
func (l *loop) answer() {
	for range answersMax {
		if l.signalled.Load() == nil {
			l.answering.Store(false)
			// Who pushed before this saw us answering: so look, and take the duty back.
			if l.signalled.Load() == nil || l.answering.Swap(true) {
				return
			}
		}
		for m := l.signalled.Swap(nil); m != nil; {
			next := m.next
			m.next = nil
			m.isSignalled.Store(false) // before looking: what comes now signals again
			if !m.gone {
				m.signalledNow()
			}
			m = next
		}
	}
	l.bell.ring()
}
