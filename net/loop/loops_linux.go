package loop

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"ringlog/internal/base/affinity"
	"ringlog/internal/base/logqueue"
	"ringlog/net/stream"
)

// loops are the event loops of a listener that has a Host or is pinned.
type loops struct {
	all     []*loop // does not change after startup
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// startLoops starts count loops.
func startLoops(count int, host Host, cpus []int) (*loops, error) {
	ctx, cancel := context.WithCancel(context.Background())
	l := &loops{cancel: cancel}
	for i := range count {
		one, err := newLoop()
		if err != nil {
			l.stop()
			return nil, err
		}
		l.all = append(l.all, one)
		err = l.spawn(i, cpus, func() {
			defer logqueue.FlushOnPanic()
			(&runner{loop: one, host: host, hosting: hosting{oneCore: cores == 1}}).run(ctx.Done())
		})
		if err != nil {
			l.stop()
			return nil, err
		}
	}
	return l, nil
}

// spawn starts a loop's goroutine. It calls run even after an error, because run closes the loop.
func (l *loops) spawn(index int, cpus []int, run func()) error {
	if len(cpus) == 0 {
		l.running.Go(run)
		return nil
	}
	pinned := make(chan error)
	l.running.Add(1)
	affinity.Go(func() {
		defer l.running.Done()
		pinned <- affinity.Pin(fmt.Sprint("loop-", index), affinity.NewSet(cpus...))
		run()
	})
	return <-pinned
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
	m := &member{light: light, loop: emptiest, rawSocket: rawSocket{descriptor: descriptor, vector: &emptiest.vector}}
	m.signal.list, m.signal.target = &emptiest.signalList, m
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
