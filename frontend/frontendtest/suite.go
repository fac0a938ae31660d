package frontendtest

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"ringlog/buffer"
	"ringlog/frontend"
)

// Config is what a story wants of the server. Zero means the server's default.
type Config struct {
	Protocol                      frontend.Protocol
	Pool                          *buffer.Pool
	FrameBytesMax                 int
	InFlightRequestsMax           int
	InFlightBytesPerConnectionMax int64
	IdleTimeout                   time.Duration
	FrameTimeout                  time.Duration
	WriteTimeout                  time.Duration
	MemoryTimeout                 time.Duration
}

// Server is a running carrier.
type Server interface {
	Addr() net.Addr
	// Shutdown lets replies that are owed leave until ctx ends, as long as their clients read.
	Shutdown(ctx context.Context) error
	// Close ends everything at once. Both return when no goroutine is left, and
	// Close after Shutdown does nothing.
	Close() error
}

// Start starts a carrier on 127.0.0.1. It ends the test when it cannot.
type Start func(t testing.TB, config Config) Server

const frameBytesMax = 16 << 20

// scene is one running server and its judge.
type scene struct {
	t        *testing.T
	protocol *Protocol
	pool     *buffer.Pool
	server   Server
}

// newScene starts a server; at the end of the test the server is closed, what
// is held is completed late, and all accounts must balance.
func newScene(t *testing.T, start Start, poolBytes int64, adjust func(*Config)) *scene {
	t.Helper()
	s := &scene{t: t, protocol: NewProtocol(t, frameBytesMax), pool: buffer.NewPool(t.Name(), poolBytes)}
	config := Config{Protocol: s.protocol, Pool: s.pool, FrameBytesMax: min(frameBytesMax, s.pool.MaxBytes())}
	if adjust != nil {
		adjust(&config)
	}
	s.server = start(t, config)
	t.Cleanup(func() {
		if err := s.server.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
		s.protocol.releaseHeld(1 << 30)
		s.protocol.Verify(t, s.pool)
		if err := s.pool.Close(); err != nil {
			t.Errorf("pool: %v", err)
		}
	})
	return s
}

func (s *scene) dial(token uint64) *Client {
	s.t.Helper()
	return Dial(s.t, s.server.Addr(), token)
}

type story struct {
	name string
	tell func(*testing.T, Start)
}

// Run tells every story to a carrier. Those that wait for a timeout run concurrently, each with its own server.
func Run(t *testing.T, start Start) {
	runTogether(t, start, []story{
		{"a half frame does not hold a connection for ever", halfFrame},
		{"a connection is not blamed for what the server did not read", stalledConnection},
		{"an idle connection is closed, a waiting one is not", idleConnection},
		{"a reader that does not read is closed and harms nobody", slowReader},
		{"shutdown does not wait for a client that does not read", shutdownLeavesSlowReader},
	})
	for _, s := range []story{
		{"replies leave in request order whatever the order of completion", orderUnderRandomCompletion},
		{"a late-bound request begins when every earlier reply was written", lateBinding},
		{"frames arrive whole however they were cut", anyCut},
		{"a frame that is sent byte by byte is one frame", byteByByte},
		{"large frames and replies pass unchanged", largeFrames},
		{"requests without an answer leave nothing between the others", silentRequests},
		{"a claim above the limit ends the connection before it costs memory", oversizeClaim},
		{"a claim costs memory only as its bytes arrive", claimWithoutBytes},
		{"a client that is gone is noticed while its requests wait", goneWhileStalled},
		{"a connection with nothing half read holds no memory", quietConnections},
		{"a spent pool stops the reading and recovers", spentPool},
		{"large frames that are never finished leave small ones their memory", unfinishedLargeFrames},
		{"large frames that come together do not keep each other from being finished", largeFramesTogether},
		{"the requests in flight of one connection are bounded", requestBudget},
		{"the bytes in flight of one connection are bounded", byteBudget},
		{"replies before a malformed frame are still written", malformedFrame},
		{"a session can hang up", sessionHangsUp},
		{"pushes pass an open turn, stay whole and ordered, and are released", pushes},
		{"connections that come and go in storms mix nothing up", closingStorm},
		{"memory that was released never reaches the wire", poisonedMemory},
		{"a reply completed after the connection is gone is released once", lateCompletion},
		{"shutdown lets the replies that are owed leave", shutdownDrains},
		{"a client that has got no answer yet is reset by a shutdown, and tries again", shutdownResets},
		{"shutdown ends when its context does", shutdownExpires},
	} {
		runTogether(t, start, []story{s})
	}
}

// runTogether runs the stories concurrently, and checks that they leave no goroutine.
func runTogether(t *testing.T, start Start, stories []story) {
	ignore := goleak.IgnoreCurrent()
	var running sync.WaitGroup
	for _, s := range stories {
		running.Go(func() { t.Run(s.name, func(t *testing.T) { s.tell(t, start) }) })
	}
	running.Wait()
	if err := goleak.Find(ignore); err != nil {
		t.Errorf("after %q: %v", stories[0].name, err)
	}
}
