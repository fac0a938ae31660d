package server

import (
	"bytes"
	"net"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk/backend"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/net/stream"
)

func TestLightLoadIsServedOnTheShard(t *testing.T) {
	const noRing = "io_uring is unavailable here; the test runs on Linux where it is permitted"
	if backend.Probe() != nil {
		t.Skip(noRing)
	}
	config := testConfig(t, t.TempDir())
	config.Shards, config.ShardPlacement = 2, "even"
	s := start(t, config)
	var onShard atomic.Bool
	protocol := &frontendtest.Lines{OnLine: func(conn frontend.Conn, frame *buffer.Buffer, _ []byte) error {
		frame.Release()
		if bytes.Contains(debug.Stack(), []byte("\nringlog/engine.")) {
			onShard.Store(true)
		}
		frontendtest.AnswerLine(conn.Turn(nil))
		return nil
	}}
	l, err := s.listen(t.Context(), "127.0.0.1:0", stream.Options{Protocol: protocol, Pool: buffer.NewPool(t.Name(), 16<<20)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Shutdown(t.Context())
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	roundTrip := frontendtest.RoundTripper(t, conn, 4)
	pace := time.Tick(2 * time.Millisecond) // keeps the CPU use below the hosting limit
	for deadline := time.Now().Add(time.Minute); !onShard.Load(); <-pace {
		if time.Now().After(deadline) {
			t.Fatal("no request was received on the shard's thread")
		}
		roundTrip()
	}
}
