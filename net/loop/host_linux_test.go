package loop_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/net/loop"
	"ringlog/net/stream"
	"ringlog/test/kit/testenv"
)

type pollingHost struct {
	iterations atomic.Int64
	stopped    atomic.Bool
	running    sync.WaitGroup
}

func (h *pollingHost) Watch(descriptor int, ready func() bool) {
	h.running.Go(func() {
		for !h.stopped.Load() && ready() {
			h.iterations.Add(1)
			_, _ = unix.Poll([]unix.PollFd{{Fd: int32(descriptor), Events: unix.POLLIN}}, 50)
		}
	})
}

func TestConnectionsSurviveHostingAndLossOfTheHost(t *testing.T) {
	protocol := &frontendtest.Lines{OnLine: func(conn frontend.Conn, frame *buffer.Buffer, _ []byte) error {
		frame.Release()
		go frontendtest.AnswerLine(conn.Turn(nil))
		return nil
	}}
	host := new(pollingHost)
	defer host.running.Wait()
	l, err := loop.Listen(t.Context(), "127.0.0.1:0", loop.Options{
		LoopCount: 1, Host: host, Options: stream.Options{Protocol: protocol, Pool: buffer.NewPool(t.Name(), 16<<20)},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	roundTrip := frontendtest.RoundTripper(t, dial(t, l), 4)
	pace := time.Tick(2 * time.Millisecond) // keeps the CPU use below the hosting limit
	for deadline := time.Now().Add(2 * time.Minute); host.iterations.Load() < testenv.Volume[int64](250, 1000); <-pace {
		if time.Now().After(deadline) {
			t.Fatalf("the host ran %d iterations", host.iterations.Load())
		}
		roundTrip()
		moving := dial(t, l)
		frontendtest.SendLines(t, moving, append(frontendtest.Line(10), frontendtest.Line(200<<10)...))
		frontendtest.ExpectLineReplies(t, moving, 2)
		moving.Close()
	}
	host.stopped.Store(true)
	for range 100 {
		roundTrip()
	}
	frontendtest.Await(t, "only the light connection is left", func() bool {
		return l.Metrics().ConnectionsOpen.Load() == 1 && l.Metrics().ConnectionsLight.Load() == 1
	})
}
