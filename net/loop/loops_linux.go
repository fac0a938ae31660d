package loop

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"ringlog/net/stream"
)

// loops are the event loops of a listener. It implements stream.Loops.
type loops struct {
	all     []*loop // does not change after startup
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// startLoops starts count loops.
func startLoops(count int, host Host) (*loops, error) {
	ctx, cancel := context.WithCancel(context.Background())
	l := &loops{cancel: cancel}
	for range count {
		one, err := newLoop()
		if err != nil {
			l.stop()
			return nil, err
		}
		l.all = append(l.all, one)
		l.running.Go(func() { (&runner{loop: one, host: host}).run(ctx.Done()) })
	}
	return l, nil
}

// stop ends the loops. No connection is left by then.
func (l *loops) stop() {
	l.cancel()
	for _, one := range l.all {
		one.bell.ring()
	}
	l.running.Wait()
}

// Carry implements stream.Loops. The loop gets a duplicate descriptor, because the runtime polls the original.
func (l *loops) Carry(light *stream.Light, socket *net.TCPConn) (left *net.TCPConn) {
	descriptor, err := duplicate(socket)
	if err != nil {
		return socket
	}
	emptiest := slices.MinFunc(l.all, func(a, b *loop) int { return cmp.Compare(a.count.Load(), b.count.Load()) })
	m := &member{light: light, loop: emptiest, descriptor: descriptor}
	// Register it disarmed, while goroutines can still take over. The loop arms it.
	if m.watch(unix.EPOLL_CTL_ADD, unix.EPOLLONESHOT) != nil {
		_ = unix.Close(descriptor)
		return socket
	}
	emptiest.count.Add(1)
	_ = socket.Close()
	m.Signal()
	return nil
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
