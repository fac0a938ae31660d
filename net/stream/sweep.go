package stream

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// Bounds of how often the sweep goroutine looks at the connections: a quarter
// of the shortest timeout, between these.
const (
	sweepEveryMin = 5 * time.Millisecond
	sweepEveryMax = time.Second
)

// drainingWriteTimeout is WriteTimeout while the listener shuts down. A consumer that works on what it has got does not
// read for minutes, with the next answer on its way; it asks again elsewhere or later, and a stop does not wait for it.
const drainingWriteTimeout = 2 * time.Second

// progress is how a connection shows that it moves, without a clock: the reader and
// the writer count, the sweep goroutine compares what it sees with what it saw.
type progress struct {
	reads     atomic.Uint64 // reads that brought bytes; by the reader
	frames    atomic.Uint64 // frames delivered and allocation steps filled; by the reader
	writes    atomic.Uint64 // odd while a batch is being written; by the writer
	partial   atomic.Bool   // whether part of a frame is there; by the reader
	paced     atomic.Int32  // the kind of large block that this part holds; by the reader
	probation atomic.Bool   // see large.go; by the reader
	queued    atomic.Bool   // whether the reader waits for memory; by the reader
	stalled   atomic.Bool   // whether we are the reason that nothing is read; by the reader
	spoke     atomic.Bool   // whether a whole frame ever came; by the reader

	// seen is owned by the sweep goroutine.
	seen struct {
		reads, frames, writes, stalls, taken lastChange
	}
}

// lastChange remembers since when a counter has had its value.
type lastChange struct {
	value uint64
	since time.Time
}

// unchanged returns for how long the counter has had this value.
func (l *lastChange) unchanged(now time.Time, value uint64) time.Duration {
	if l.since.IsZero() || l.value != value {
		l.value, l.since = value, now
	}
	return now.Sub(l.since)
}

// restart counts from now.
func (l *lastChange) restart(now time.Time) { l.since = now }

// countedTime is the clock of all timeouts: real time, less the pauses of this
// process. A machine that stood still for a minute, or a debugger, must not make
// every peer overdue whose bytes have waited in the kernel meanwhile.
type countedTime struct {
	now, tick time.Time
}

// advance moves the clock to a tick, by stepMax at most, and returns what it shows.
func (c *countedTime) advance(tick time.Time, stepMax time.Duration) time.Time {
	if c.tick.IsZero() {
		c.now = tick
	} else {
		c.now = c.now.Add(min(tick.Sub(c.tick), stepMax))
	}
	c.tick = tick
	return c.now
}

// overdue returns why the connection has to go, or nil. REQUIRES: called by
// the sweep goroutine.
func (c *connection) overdue(now time.Time) error {
	options := &c.listener.options
	p, grace := &c.progress, c.listener.grace
	writes, writeTimeout := p.writes.Load(), max(options.WriteTimeout, grace)
	if c.draining.Load() {
		writeTimeout = min(writeTimeout, drainingWriteTimeout)
	}
	sinceWrite := p.seen.writes.unchanged(now, writes)
	if writes%2 == 1 && options.WriteTimeoutByProgress && !c.draining.Load() {
		// A blocked write resumes only when much of the socket's buffer is free, so it hides the progress of a slow peer.
		if stuck := min(sinceWrite, p.seen.taken.unchanged(now, c.bytesTaken())); stuck > options.WriteTimeout {
			return fmt.Errorf("%w: it has read nothing for %v", ErrSlowReader, stuck.Round(time.Millisecond))
		}
	} else if writes%2 == 1 && sinceWrite > writeTimeout {
		return fmt.Errorf("%w: a batch of replies took %v", ErrSlowReader, sinceWrite)
	}
	if err := c.receiptOverdue(now); err != nil {
		return err
	}
	reads, frames := p.reads.Load(), p.frames.Load()
	idle := p.seen.reads.unchanged(now, reads)
	unfinished := p.seen.frames.unchanged(now, frames)
	partial := p.partial.Load()
	if p.stalled.Load() {
		// The peer is not to blame for the time that we did not read.
		p.seen.reads.restart(now)
		p.seen.frames.restart(now)
		// What it waits for may take days, and nobody reads that it has gone. What it sent before that is
		// given its time all the same.
		if p.seen.stalls.unchanged(now, frames+writes) > c.hangUpTimeout() && c.hungUp() {
			return io.EOF
		}
		return nil
	}
	p.seen.stalls.restart(now)
	tooSlow := unfinished > options.MemoryTimeout || p.probation.Load() && idle > options.MemoryTimeout/probationShare
	if !partial {
		p.seen.frames.restart(now)
	} else if unfinished > max(options.FrameTimeout, grace) {
		return fmt.Errorf("%w: %v", errUnfinishedFrame, unfinished)
	} else if blocksOthers := c.listener.contendedSweeps[p.paced.Load()] > 1; blocksOthers && tooSlow {
		return fmt.Errorf("%w: it arrived too slowly for %v while other requests waited", ErrMemoryTimeout, unfinished)
	}
	if c.pending.Load() > 0 {
		p.seen.reads.restart(now)
	} else if idle > max(options.FirstFrameTimeout, grace) && !p.spoke.Load() && !partial {
		return fmt.Errorf("%w: %v", ErrSilent, idle)
	} else if min(idle, sinceWrite) > options.IdleTimeout { // a subscriber may only receive pushes
		return fmt.Errorf("%w: %v", errIdle, idle)
	}
	return nil
}

// updateGrace decides whether stalled connections are tolerated in this sweep, and reports whether any wait for memory.
func (l *Listener) updateGrace() (contended bool) {
	metrics := l.options.Metrics
	l.mu.Lock()
	crowded := 2*metrics.ConnectionsOpen.Load() >= int64(l.mu.connectionsMax) || metrics.ListenersWaiting.Load() > 0
	l.mu.Unlock()
	l.crowded = l.acceptFailed.Swap(false) || crowded
	arena, oversized := l.options.Pool.Awaited()
	for kind, awaited := range [blockKinds]bool{blockArena: arena, blockOversized: oversized} {
		if l.contendedSweeps[kind]++; !awaited {
			l.contendedSweeps[kind] = 0
		}
	}
	l.grace, contended = 0, arena || oversized
	if l.options.TimeoutsNeedPressure && !l.crowded && !contended {
		l.grace = l.options.IdleTimeout
	}
	return contended
}

// sweep closes overdue connections until the listener stops.
func (l *Listener) sweep() {
	shortest := min(l.options.IdleTimeout, l.options.FirstFrameTimeout, l.options.FrameTimeout, l.options.WriteTimeout, l.options.MemoryTimeout)
	every := max(sweepEveryMin, min(sweepEveryMax, shortest/4))
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	var clock countedTime
	var overdue []*connection
	var reasons []error
	for {
		var now time.Time
		select {
		case <-l.stopped:
			return
		case tick := <-ticker.C:
			now = clock.advance(tick, 2*every)
		}
		next := every
		if l.updateGrace() {
			next = max(sweepEveryMin, min(every, l.options.MemoryTimeout/probationShare/4))
		}
		ticker.Reset(next)
		l.mu.Lock()
		for c := range l.mu.connections {
			if reason := c.overdue(now); reason != nil {
				overdue, reasons = append(overdue, c), append(reasons, reason)
			}
		}
		l.mu.penalties.forgive(time.Now())
		l.mu.Unlock()
		for i, c := range overdue {
			if errors.Is(reasons[i], ErrSlowReader) {
				// What the kernel still holds for this peer goes too, now.
				// Only a writer goroutine can be late, so there is a socket.
				reset(c.socket)
			}
			c.Close(reasons[i])
		}
		clear(overdue)
		overdue, reasons = overdue[:0], reasons[:0]
	}
}
