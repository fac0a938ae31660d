package admission

import (
	"testing"
	"time"
)

type writingConn struct{ busy, closed bool }

func (c *writingConn) Close(error) { c.closed = true }
func (c *writingConn) Busy() bool  { return c.busy }

func TestBusyConnectionIsNotEvicted(t *testing.T) {
	m, conn, later := New(100), &writingConn{busy: true}, time.Now().Add(time.Hour)
	m.Answered(new(Holding), conn, 100)
	m.evict(later)
	conn.busy = false
	if m.evict(later.Add(evictEvery)); conn.closed {
		t.Fatal("evicted during or right after its write")
	}
	if m.evict(later.Add(readPauseMax)); !conn.closed {
		t.Fatal("not evicted when idle")
	}
}
