package stream_test

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/frontend/frontendtest"
	"ringlog/net/stream"
)

func awaitWaiting(t *testing.T, l *stream.Listener) {
	t.Helper()
	ticker := time.NewTicker(time.Millisecond)
	defer ticker.Stop()
	for deadline := time.Now().Add(patience); l.Metrics().ListenersWaiting.Load() != 1; <-ticker.C {
		if time.Now().After(deadline) {
			t.Fatal("no connection waits")
		}
	}
}

// listenWithRoom has room for one connection, and counts how often it is asked.
func listenWithRoom(t *testing.T, options stream.Options) (*stream.Listener, *atomic.Int64) {
	asked, metrics := new(atomic.Int64), new(stream.Metrics)
	options.Metrics, options.HasRoom = metrics, func() bool {
		asked.Add(1)
		return metrics.ConnectionsOpen.Load() < 1
	}
	return listen(t, &frontendtest.Lines{}, options), asked
}

func expectEnd(t *testing.T, c net.Conn) {
	t.Helper()
	if _, err := io.Copy(io.Discard, c); err != nil {
		t.Fatal(err)
	}
}

func TestConnectionWaitsForRoom(t *testing.T) {
	l, asked := listenWithRoom(t, stream.Options{})
	first := dial(t, l)
	roundTrip(t, first)
	began, second := time.Now(), dial(t, l)
	awaitWaiting(t, l)
	for range 50 {
		roundTrip(t, first)
	}
	if n := asked.Load(); l.Metrics().ConnectionsAccepted.Load() != 1 || n > 3+time.Since(began).Milliseconds() {
		t.Errorf("the connection was served, or its listener spins: asked %d times", n)
	}
	first.Close()
	roundTrip(t, second)
	dial(t, l)
	awaitWaiting(t, l) // and does not hold up Close
}

func TestSilentConnectionMakesRoom(t *testing.T) {
	t.Parallel()
	l, _ := listenWithRoom(t, stream.Options{FirstFrameTimeout: time.Hour, IdleTimeout: time.Hour})
	silent := dial(t, l)
	roundTrip(t, dial(t, l))
	expectEnd(t, silent)
}

func TestConnectionBeyondALimitDoesNotWaitForRoom(t *testing.T) {
	for _, options := range []stream.Options{{ConnectionsMax: 1}, {ConnectionsPerAddressMax: 1}} {
		l, _ := listenWithRoom(t, options)
		roundTrip(t, dial(t, l))
		expectEnd(t, dial(t, l))
	}
}
