package loop

import (
	"os"

	"golang.org/x/sys/unix"
)

// bellEvent is the bell's epoll data; that of a socket is its descriptor.
const bellEvent = -1

// newBell returns the bell of a hosted loop. Its eventfd is watched edge-triggered, so nobody has to read it.
func newBell(epoll int) (*bell, error) {
	event, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("eventfd", err)
	}
	b := &bell{descriptor: event}
	if err := unix.EpollCtl(epoll, unix.EPOLL_CTL_ADD, event, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET, Fd: bellEvent}); err != nil {
		b.close()
		return nil, os.NewSyscallError("epoll_ctl", err)
	}
	return b, nil
}
