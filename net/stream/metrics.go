package stream

import (
	"errors"
	"sync"
	"sync/atomic"

	"ringlog/frontend"
	"ringlog/internal/base/stripe"
)

// Metrics count what a listener does. Every field may be read at any time; all
// but ConnectionsOpen, ConnectionsLight and ListenersWaiting only grow.
type Metrics struct {
	// ConnectionsAccepted counts connections that were served.
	ConnectionsAccepted atomic.Int64
	// ConnectionsOpen is how many are served now.
	ConnectionsOpen atomic.Int64
	// ConnectionsLight is how many of them event loops carry.
	ConnectionsLight atomic.Int64
	// ConnectionsMoved counts those that moved from a loop to goroutines.
	ConnectionsMoved atomic.Int64
	// ConnectionsRefused counts connections turned away by ConnectionsMax.
	ConnectionsRefused atomic.Int64
	// ConnectionsRefusedByAddress counts those turned away by ConnectionsPerAddressMax.
	ConnectionsRefusedByAddress atomic.Int64
	// ConnectionsDelayed counts those that had to wait before they were served, for what came from
	// their address before.
	ConnectionsDelayed atomic.Int64
	// ConnectionsQueued counts those that had to wait for Options.HasRoom, and ListenersWaiting is how many do now:
	// at most one for each listener.
	ConnectionsQueued, ListenersWaiting atomic.Int64
	// AcceptErrors counts failures to accept, such as a lack of file descriptors.
	AcceptErrors atomic.Int64

	// BytesIn and BytesOut count what was read from and written to sockets.
	BytesIn, BytesOut atomic.Int64
	// BytesSpliced and BytesCopied divide BytesOut by whether a Sender avoided the copy.
	BytesSpliced, BytesCopied atomic.Int64
	// Requests counts whole frames given to sessions.
	Requests atomic.Int64
	// Replies counts replies written; Writes counts the writev batches they left in.
	Replies, Writes atomic.Int64

	// BudgetWaits counts how often reading stopped for a connection's own
	// limits of requests and bytes in flight.
	BudgetWaits atomic.Int64
	// MemoryWaits counts how often reading stopped because the pool was spent.
	MemoryWaits atomic.Int64

	// FramesTooLarge and FramesMalformed count connections closed for what came on them.
	FramesTooLarge, FramesMalformed atomic.Int64
	// SilentClosed counts connections closed because they never sent a whole frame: after
	// FirstFrameTimeout, or to make place for others.
	SilentClosed atomic.Int64
	// IdleClosed, UnfinishedFramesClosed, SlowReadersClosed and
	// MemoryTimeoutsClosed count connections closed by the timeout of that name.
	IdleClosed, UnfinishedFramesClosed, SlowReadersClosed, MemoryTimeoutsClosed atomic.Int64

	stripes    *stripe.Of[Metrics]
	collecting sync.Mutex
}

// Stripe makes each processor count bytes, requests, replies and writes separately, which avoids contention on many
// cores. Those fields are then as of the latest Collect. Call it before the metrics are used.
func (m *Metrics) Stripe() { m.stripes = new(stripe.Of[Metrics]) }

// Collect brings the fields up to date after Stripe, and returns m.
func (m *Metrics) Collect() *Metrics {
	if m.stripes == nil {
		return m
	}
	m.collecting.Lock()
	defer m.collecting.Unlock()
	totals := m.striped()
	for part := range m.stripes.All {
		for i, counter := range part.striped() {
			totals[i].Add(counter.Swap(0))
		}
	}
	return m
}

func (m *Metrics) striped() [7]*atomic.Int64 {
	return [...]*atomic.Int64{&m.BytesIn, &m.BytesOut, &m.BytesSpliced, &m.BytesCopied, &m.Requests, &m.Replies, &m.Writes}
}

// local returns where the caller adds to the striped fields.
func (m *Metrics) local() *Metrics {
	if m.stripes == nil {
		return m
	}
	return m.stripes.Local()
}

func (m *Metrics) countSent(bytes, spliced int) {
	m = m.local()
	m.BytesOut.Add(int64(bytes))
	m.BytesCopied.Add(int64(bytes - spliced))
	if spliced > 0 {
		m.BytesSpliced.Add(int64(spliced))
	}
}

// countClosed counts the reason for which a connection ended, when it is one
// that somebody should know of, and reports whether it was.
func (m *Metrics) countClosed(reason error) (notable bool) {
	for _, kind := range []struct {
		reason  error
		counter *atomic.Int64
	}{
		{frontend.ErrFrameTooLarge, &m.FramesTooLarge},
		{frontend.ErrMalformed, &m.FramesMalformed},
		{errIdle, &m.IdleClosed},
		{ErrSilent, &m.SilentClosed},
		{errUnfinishedFrame, &m.UnfinishedFramesClosed},
		{ErrSlowReader, &m.SlowReadersClosed},
		{ErrMemoryTimeout, &m.MemoryTimeoutsClosed},
	} {
		if errors.Is(reason, kind.reason) {
			kind.counter.Add(1)
			return kind.reason != errIdle
		}
	}
	return false
}
