package loop

import (
	"errors"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"ringlog/buffer"
)

type vector = buffer.Vector

func startEngine(options Options) (engine, error) {
	if options.Host != nil || len(options.CPUs) > 0 {
		return startLoops(options.LoopCount, options.Host, options.CPUs)
	}
	return startGnet(options.LoopCount, options.Logger, newGnetBell)
}

// newGnetBell returns an eventfd, which is cheaper to ring than a socket. gnet enrolls only sockets, but it checks the
// Go type and then duplicates the descriptor, so a socket's descriptor is replaced with the eventfd.
func newGnetBell() (*bell, *net.UnixConn, error) {
	unused, receiver, err := newSocketBell()
	if err != nil {
		return nil, nil, err
	}
	unused.close()
	event, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		return nil, nil, errors.Join(os.NewSyscallError("eventfd", err), receiver.Close())
	}
	var dupErr error
	raw, err := receiver.SyscallConn()
	if err == nil {
		err = raw.Control(func(descriptor uintptr) { dupErr = unix.Dup3(event, int(descriptor), unix.O_CLOEXEC) })
	}
	if err = errors.Join(err, os.NewSyscallError("dup3", dupErr)); err != nil {
		return nil, nil, errors.Join(err, receiver.Close(), unix.Close(event))
	}
	return &bell{descriptor: event}, receiver, nil
}
