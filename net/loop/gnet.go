//go:build linux || darwin || freebsd

package loop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/panjf2000/gnet/v2"
	"github.com/panjf2000/gnet/v2/pkg/pool/goroutine"
	"golang.org/x/sys/unix"

	"ringlog/internal/base/logqueue"
	"ringlog/net/stream"
)

// gnetReadBytes is what gnet reads per event into its loop's buffer, from where it is copied. The rest of a larger
// request is read straight into pooled memory. It also bounds what a connection holds when the pool is exhausted.
const gnetReadBytes = 4 << 10

func init() {
	// gnet's worker pool is unused here, and its timers would wake an idle process twice a second.
	goroutine.DefaultWorkerPool.Release()
}

// gnetLoops is the engine of a listener without a Host.
type gnetLoops []*gnetLoop

// bellMaker returns a bell and the connection that becomes readable when it rings.
type bellMaker func() (*bell, *net.UnixConn, error)

func startGnet(count int, logger *slog.Logger, newBell bellMaker) (engine, error) {
	var all gnetLoops
	for range count {
		l := &gnetLoop{logger: gnetLogger{logger}}
		if err := l.start(newBell); err != nil {
			all.stop()
			return nil, fmt.Errorf("gnet: %w", err)
		}
		all = append(all, l)
	}
	return all, nil
}

func (all gnetLoops) stop() {
	for _, l := range all {
		l.stop()
	}
}

// Carry implements stream.Loops.
func (all gnetLoops) Carry(light *stream.Light, socket *net.TCPConn) (left *net.TCPConn) {
	if hasZone(socket.LocalAddr()) || hasZone(socket.RemoteAddr()) {
		return socket // on close, gnet would put the zone's name, which package net shares, into its buffer pool
	}
	// gnet closes the socket even if it cannot watch it. A second descriptor keeps the connection open until that is known.
	kept, err := duplicate(socket)
	if err != nil {
		return socket
	}
	l := slices.MinFunc(all, func(a, b *gnetLoop) int { return cmp.Compare(a.count.Load(), b.count.Load()) })
	l.count.Add(1)
	c := &gnetConnection{light: light, loop: l}
	if _, err := l.client.EnrollContext(socket, c); err == nil && c.conn != nil {
		_ = unix.Close(kept)
		return nil
	}
	l.count.Add(-1)
	if left, err = connectionOf(kept); err != nil {
		light.Gone(fmt.Errorf("loop: %w", err))
	}
	return left
}

func hasZone(address net.Addr) bool {
	tcp, ok := address.(*net.TCPAddr)
	return ok && tcp.Zone != ""
}

// gnetLoop is a gnet client with one event loop, and its gnet.EventHandler.
type gnetLoop struct {
	gnet.BuiltinEventEngine
	signalList
	client   *gnet.Client
	logger   gnetLogger
	count    atomic.Int64 // of connections, including those that are not open yet
	stopping atomic.Bool

	// These belong to the loop's goroutine.
	hasBell bool
	scratch stream.Scratch
	vector  vector
}

func (l *gnetLoop) start(newBell bellMaker) (err error) {
	var receiver *net.UnixConn
	if l.bell, receiver, err = newBell(); err != nil {
		return err
	}
	l.client, err = gnet.NewClient(l, gnet.WithOptions(gnet.Options{
		NumEventLoop:  1,
		ReadBufferCap: gnetReadBytes,
		TCPNoDelay:    gnet.TCPDelay, // leaves the option alone: accepted sockets already have TCP_NODELAY
		Logger:        l.logger,
	}))
	if err == nil {
		err = l.client.Start()
	}
	if err != nil {
		l.bell.close()
		return errors.Join(err, receiver.Close())
	}
	if _, err = l.client.Enroll(receiver); err == nil && !l.hasBell { // gnet does not report a failed registration
		err = errors.New("cannot watch the wake-up descriptor")
	}
	if err != nil {
		l.stop()
	}
	return err
}

func (l *gnetLoop) stop() {
	if !l.stopping.Swap(true) {
		_ = l.client.Stop() // a loop that failed has panicked in OnClose
		l.bell.close()
	}
}

// OnOpen implements gnet.EventHandler. The bell is the only connection without a context.
func (l *gnetLoop) OnOpen(conn gnet.Conn) ([]byte, gnet.Action) {
	defer logqueue.FlushOnPanic()
	if c, ok := conn.Context().(*gnetConnection); ok {
		return nil, c.open(conn)
	}
	l.hasBell = true
	return nil, gnet.None
}

// OnTraffic implements gnet.EventHandler.
func (l *gnetLoop) OnTraffic(conn gnet.Conn) gnet.Action {
	defer logqueue.FlushOnPanic()
	if c, ok := conn.Context().(*gnetConnection); ok {
		return c.received()
	}
	_, _ = conn.Discard(-1)
	l.answer()
	return gnet.None
}

// OnClose implements gnet.EventHandler.
func (l *gnetLoop) OnClose(conn gnet.Conn, err error) gnet.Action {
	defer logqueue.FlushOnPanic()
	if c, ok := conn.Context().(*gnetConnection); ok {
		c.closed(err)
	} else if !l.stopping.Load() {
		// Only invalid arguments to the poller cause it. Without its bell, the loop would never respond again.
		panic(fmt.Sprintf("loop: gnet closed the wake-up descriptor: %v", err))
	}
	return gnet.None
}

// newSocketBell is a bellMaker that uses a pair of Unix sockets.
func newSocketBell() (*bell, *net.UnixConn, error) {
	syscall.ForkLock.RLock() // macOS has no SOCK_CLOEXEC
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err == nil {
		unix.CloseOnExec(pair[0])
		unix.CloseOnExec(pair[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	b, file := &bell{descriptor: pair[0]}, os.NewFile(uintptr(pair[1]), "bell")
	defer file.Close() // FileConn has a descriptor of its own
	var receiver net.Conn
	if err = unix.SetNonblock(b.descriptor, true); err == nil {
		receiver, err = net.FileConn(file)
	}
	if err != nil {
		b.close()
		return nil, nil, err
	}
	return b, receiver.(*net.UnixConn), nil
}

// gnetLogger implements gnet's logging.Logger. gnet warns about stale events, which are normal.
type gnetLogger struct{ log *slog.Logger }

func (g gnetLogger) Debugf(format string, arguments ...any) {
	if g.log.Enabled(context.Background(), slog.LevelDebug) {
		g.log.Debug("gnet event", "detail", fmt.Sprintf(format, arguments...))
	}
}

func (g gnetLogger) Errorf(format string, arguments ...any) {
	g.log.Warn("gnet reported an error", "error", fmt.Sprintf(format, arguments...))
}

func (g gnetLogger) Infof(format string, arguments ...any)  { g.Debugf(format, arguments...) }
func (g gnetLogger) Warnf(format string, arguments ...any)  { g.Debugf(format, arguments...) }
func (g gnetLogger) Fatalf(format string, arguments ...any) { g.Errorf(format, arguments...) }
