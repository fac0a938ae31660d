package loop

import (
	"encoding/binary"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// bell wakes a loop. Its eventfd is watched edge-triggered, so nobody has to read it.
type bell struct {
	mu struct {
		sync.RWMutex
		descriptor int // -1 when closed: its number may be somebody else's then
	}
}

// bellEvent is the bell's epoll data; that of a socket is its descriptor.
const bellEvent = -1

func newBell(epoll int) (*bell, error) {
	event, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("eventfd", err)
	}
	b := new(bell)
	b.mu.descriptor = event
	if err := unix.EpollCtl(epoll, unix.EPOLL_CTL_ADD, event, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET, Fd: bellEvent}); err != nil {
		b.close()
		return nil, os.NewSyscallError("epoll_ctl", err)
	}
	return b, nil
}

// one is what a ring adds to the eventfd's counter, which therefore never overflows.
var one = binary.NativeEndian.AppendUint64(nil, 1)

// ring wakes the loop. Any goroutine calls it, also after close.
func (b *bell) ring() {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.mu.descriptor >= 0 {
		_, _ = unix.Write(b.mu.descriptor, one)
	}
}

func (b *bell) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	_ = unix.Close(b.mu.descriptor)
	b.mu.descriptor = -1
}
