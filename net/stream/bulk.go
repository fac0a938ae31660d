package stream

import "time"

// Large frames stay on their event loop, because goroutines would add two thread handoffs to each request. But a loop is one
// thread for many connections. While it spends too much of its time on large frames, the connections that send them move to
// goroutines, which can use every core and do not delay the loop's small requests.
const (
	// bulkWindow is longer than a producer needs to send its backlog after a pause, since a connection moves for good.
	bulkWindow = time.Second
	// bulkShareMax is the part of a window that large frames may take.
	bulkShareMax = 0.5
)

// bulkLoad is the time that one loop spends on large frames.
type bulkLoad struct {
	windowStart time.Duration
	spent       time.Duration
	overloaded  bool // in the last window
}

// note counts an event that read part of a large frame, and reports whether its connection has to move.
func (b *bulkLoad) note(began, ended time.Duration) (overloaded bool) {
	// A pause of the process during one event is not load.
	b.spent += min(ended-began, bulkWindow/16)
	if elapsed := ended - b.windowStart; elapsed >= bulkWindow {
		*b = bulkLoad{windowStart: ended, overloaded: b.spent.Seconds() > bulkShareMax*elapsed.Seconds()}
	}
	return b.overloaded
}
