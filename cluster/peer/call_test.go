package peer

import (
	"context"
	"net"
	"testing"
)

func TestCancelledCallKeepsIdleConnections(t *testing.T) {
	c := NewCaller(nil)
	defer c.Close()
	for range 2 {
		conn, _ := net.Pipe()
		c.put(1, conn)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.Call(ctx, 1, "method", nil); err == nil || len(c.idle[1]) != 1 {
		t.Errorf("got %v and %d idle connections, want an error and 1", err, len(c.idle[1]))
	}
}
