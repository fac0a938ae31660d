package stream

// A written reply may still lie in the socket's send buffer, where a reset discards it. AwaitReceived waits until the
// peer's TCP stack has acknowledged it. Positions count the bytes of the TCP stream, so TLS makes no difference.
//
// The kernel does not signal acknowledgements, so a waiter polls. The sweep closes a peer that acknowledges nothing
// while somebody waits. The connection takes a last sample before it closes the socket, so that a peer which reads
// everything and leaves at once counts as having received it.
//
// A peer may delay the acknowledgement of less than two full segments, by 40 ms on Linux and up to 200 ms elsewhere, and
// a sender cannot ask for it. Waiting for that would limit a frontend to a few messages a second. Such a remainder
// therefore counts as received if all of it has been transmitted to a peer that was just heard from, and no reset has
// come back within two round trips.

import (
	"context"
	"fmt"
	"math"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/pacing"
)

const (
	// receiptSpinTime is how long a waiter only yields between polls. A sleep can take a millisecond however short it
	// is meant to be, which is many round trips to a nearby peer.
	receiptSpinTime = 100 * time.Microsecond
	// After that, it sleeps for a fraction of the time that it has waited.
	receiptPollDivisor = 8
	receiptPollMax     = 100 * time.Millisecond
	// receiptSilenceMax is how recently a peer that delays an acknowledgement must have sent something.
	receiptSilenceMax = 250 * time.Millisecond
)

// flight is what the kernel knows about the bytes that the peer has yet to acknowledge.
type flight struct {
	healthy                   bool // both directions are open, and nothing is known to be lost
	reset                     bool // the peer will acknowledge nothing more
	unsentBytes, segmentBytes uint64
	silence, roundTrip        time.Duration
}

// mayBeDelayed reports whether a peer that has all the bytes may be holding back their acknowledgement.
func (f flight) mayBeDelayed(bytes uint64) bool {
	return f.healthy && f.unsentBytes == 0 && bytes < 2*f.segmentBytes && f.silence <= receiptSilenceMax
}

// receipts is what is known about the peer's acknowledgements.
type receipts struct {
	waiters atomic.Int32
	seen    lastChange // of the acknowledged bytes while there are waiters; owned by the sweep goroutine

	mu     sync.Mutex // guards the last sample
	writes uint64     // progress.writes before it
	taken  uint64     // the position that the peer has acknowledged
	end    uint64     // a position at or after the end of the batches that were written by then
}

// sampleReceipts returns the acknowledged position, and one at or after the end of the written batches.
// REQUIRES: the connection is heavy.
func (c *connection) sampleReceipts() (taken, end uint64) {
	r := &c.receipts
	r.mu.Lock()
	defer r.mu.Unlock()
	if writes := c.progress.writes.Load(); writes != r.writes {
		r.writes, r.end = writes, math.MaxUint64
	}
	// In this order, an acknowledgement between the two calls makes the sum too large, which a later sample corrects.
	queued, open := c.bytesQueued()
	if taken := c.bytesTaken(); open && taken >= r.taken { // it is 0 if the socket was closed in between
		r.taken, r.end = taken, min(r.end, taken+queued)
	}
	return r.taken, r.end
}

// keepReceipts precedes the end of the stream, whose close_notify and FIN need no acknowledgement.
func (c *connection) keepReceipts() {
	if c.listener.options.WriteTimeoutByProgress {
		c.sampleReceipts()
	}
}

// AwaitReceived returns when the peer has received the pushes that are written, or at once where the platform
// cannot tell. It returns net.ErrClosed if the connection has ended before that. REQUIRES: Options.WriteTimeoutByProgress.
func (c *connection) AwaitReceived(ctx context.Context) error {
	if !c.heavy.Load() {
		return nil
	}
	c.receipts.waiters.Add(1)
	defer c.receipts.waiters.Add(-1)
	target := uint64(math.MaxUint64)
	var delayedSince time.Time
	for began := time.Now(); ; {
		f, closed, cancelled := c.flight(), c.closed.Load(), ctx.Err() // first, so that a sample follows them
		taken, end := c.sampleReceipts()
		target = min(target, end)
		if taken >= target {
			return nil
		}
		now := time.Now()
		if !f.mayBeDelayed(target - taken) {
			delayedSince = time.Time{}
		} else if delayedSince.IsZero() {
			delayedSince = now
		} else if now.Sub(delayedSince) >= 2*f.roundTrip {
			return nil
		}
		switch waited := now.Sub(began); {
		case closed || f.reset:
			return net.ErrClosed
		case cancelled != nil:
			return cancelled
		case waited < receiptSpinTime:
			runtime.Gosched()
		default:
			pacing.Sleep(ctx, min(waited/receiptPollDivisor, receiptPollMax))
		}
	}
}

// receiptOverdue returns an error if the peer keeps AwaitReceived waiting without progress. REQUIRES: called by the
// sweep goroutine.
func (c *connection) receiptOverdue(now time.Time) error {
	r := &c.receipts
	if r.waiters.Load() == 0 {
		r.seen = lastChange{}
		return nil
	}
	timeout := c.listener.options.WriteTimeout
	if c.draining.Load() {
		timeout = min(timeout, drainingWriteTimeout)
	}
	if stuck := r.seen.unchanged(now, c.bytesTaken()); stuck > timeout {
		return fmt.Errorf("%w: it has acknowledged nothing for %v", ErrSlowReader, stuck.Round(time.Millisecond))
	}
	return nil
}
