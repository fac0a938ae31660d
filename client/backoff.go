package client

// Backing off. Connection attempts are paced for each address, by state that all pools of a Client share. Requests are
// paced by whoever repeats them. Both delays grow with the time for which the failures have lasted, and both start over
// when the metadata says that something has changed, so a failover does not wait for them.

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	retryBackoff = 50 * time.Millisecond
	backoffMax   = time.Second
	// unreachableBackoffMax replaces backoffMax after a connection error. Such a retry costs no broker anything until
	// dialGates admits it, and a longer delay would add to that one.
	unreachableBackoffMax = 200 * time.Millisecond
	dialBackoffMin        = 100 * time.Millisecond
	// dialStreakGap is the time without an attempt after which the failures of an address are forgotten.
	dialStreakGap = 3 * backoffMax
)

// jitter returns d, give or take a fifth.
func jitter(d time.Duration) time.Duration { return d - d/5 + rand.N(2*d/5) }

// connError is a failure to reach a broker, as opposed to an error that a broker returned.
type connError struct{ error }

func (e *connError) Unwrap() error { return e.error }

// backoff paces the retries of one operation. Assign the zero value after a success.
type backoff struct {
	since    time.Time // of the first failure
	revision uint64    // of the metadata at that time
}

// next notes a failure and returns the delay before the retry. That is a quarter of the time for which the operation
// has failed, so the delay adds little to an outage of any length.
func (b *backoff) next(view *snapshot, now time.Time, err error) time.Duration {
	if b.since.IsZero() || b.outdated(view) {
		b.since, b.revision = now, view.revision
	}
	limit := backoffMax
	if _, unreachable := errors.AsType[*connError](err); unreachable {
		limit = unreachableBackoffMax
	}
	return jitter(min(max(now.Sub(b.since)/4, retryBackoff), limit))
}

// outdated reports whether brokers or topics have changed since the failures began.
func (b *backoff) outdated(view *snapshot) bool { return view.revision != b.revision }

// awaitRetry waits for the next attempt after err, and reports whether ctx is still active.
func (m *metadataCache) awaitRetry(ctx context.Context, b *backoff, err error) bool {
	view := m.current.Load()
	due := time.After(b.next(view, time.Now(), err))
	for ; !b.outdated(view); view = m.current.Load() {
		select {
		case <-due:
			return true
		case <-view.replaced:
		case <-ctx.Done():
			return false
		}
	}
	return ctx.Err() == nil
}

// dialGates paces the connection attempts to the addresses that have failed recently.
//
// If the last attempt did not complete its handshake, the address is unreachable: one attempt is admitted per delay, and
// the others fail at once with its error, so that their callers can turn to another broker. If it did, but broke soon
// after, the cause may lie with one producer or consumer. All attempts then wait for the delay, so that none is starved.
type dialGates struct {
	mu    sync.Mutex
	gates map[string]*dialGate
}

type dialGate struct {
	since, last time.Time // of the first and the last failure
	notBefore   time.Time
	unreachable error // nil if the last attempt completed its handshake
}

func (g *dialGate) postpone(now time.Time) {
	g.notBefore = now.Add(jitter(min(dialBackoffMin+now.Sub(g.since), backoffMax)))
}

// admit returns how long an attempt has to wait, or the error with which it fails.
func (d *dialGates) admit(address string, now time.Time) (time.Duration, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch g := d.gates[address]; {
	case g == nil:
	case g.unreachable == nil:
		return g.notBefore.Sub(now), nil
	case now.Before(g.notBefore):
		return 0, g.unreachable
	default:
		g.postpone(now)
	}
	return 0, nil
}

// connected notes a completed handshake. The failures are remembered, because the connection may not last.
func (d *dialGates) connected(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if g := d.gates[address]; g != nil {
		g.notBefore, g.unreachable = time.Time{}, nil
	}
}

// failed notes the end of an attempt that began at began. unreachable is its error if it did not complete the handshake.
func (d *dialGates) failed(address string, began, now time.Time, unreachable error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.gates, func(_ string, g *dialGate) bool { return began.Sub(g.last) > dialStreakGap })
	g := d.gates[address]
	if g == nil {
		if d.gates == nil {
			d.gates = map[string]*dialGate{}
		}
		g = &dialGate{since: now}
		d.gates[address] = g
	}
	g.last, g.unreachable = now, unreachable
	g.postpone(now)
}

// reset admits the next attempts at once, because the metadata shows that the broker is running.
func (d *dialGates) reset(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.gates, address)
}
