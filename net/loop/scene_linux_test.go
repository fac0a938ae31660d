package loop_test

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"go.uber.org/goleak"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/net/loop"
	"ringlog/net/stream"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// engine starts a listener on one kind of loop.
type engine func(context.Context, string, loop.Options) (*loop.Listener, error)

// absentHost selects the hosted loops and leaves them on their own goroutines.
type absentHost struct{}

func (absentHost) Watch(int, func() bool) {}

var engines = map[string]engine{
	"gnet": loop.Listen,
	"hosted": func(ctx context.Context, addr string, options loop.Options) (*loop.Listener, error) {
		options.Host = absentHost{}
		return loop.Listen(ctx, addr, options)
	},
}

func onEachEngine(t *testing.T, test func(*testing.T, engine)) {
	for name, e := range engines {
		t.Run(name, func(t *testing.T) { test(t, e) })
	}
}

// listen starts a listener with two loops that ends with the test.
func (e engine) listen(t testing.TB, protocol frontend.Protocol, options stream.Options) *loop.Listener {
	t.Helper()
	options.Protocol = protocol
	if options.Pool == nil {
		options.Pool = buffer.NewPool(t.Name(), 16<<20)
	}
	if options.Logger == nil {
		options.Logger = slog.New(slog.DiscardHandler)
	}
	l, err := e(context.Background(), "127.0.0.1:0", loop.Options{Options: options, LoopCount: 2})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		if open, light := l.Metrics().ConnectionsOpen.Load(), l.Metrics().ConnectionsLight.Load(); open != 0 || light != 0 {
			t.Errorf("after the end %d connections are open, %d of them light", open, light)
		}
		if err := options.Pool.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

func dial(t testing.TB, l *loop.Listener) *net.TCPConn {
	t.Helper()
	return frontendtest.DialLines(t, l.Addr())
}
