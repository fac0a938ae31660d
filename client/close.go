package client

// Closing a Client. Consumers and workers go first, because their callbacks and handlers may still produce. Then the
// producers store what they hold, and last the connections close. Each step can involve the application's code, which
// may hang or be the caller, so no wait outlasts closeGrace by more than callbackGrace.

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	closeGrace = 5 * time.Second
	// readersGrace is how long the producers stay open for consumers and workers that are still closing.
	readersGrace = closeGrace - time.Second
)

// registry holds objects that a Client has created and that are still open.
type registry[T comparable] struct {
	mu      sync.Mutex
	sealed  bool
	members map[T]struct{}
}

func (r *registry[T]) add(member T) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sealed {
		return ErrClosed
	}
	if r.members == nil {
		r.members = map[T]struct{}{}
	}
	r.members[member] = struct{}{}
	return nil
}

func (r *registry[T]) remove(member T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.members, member)
}

func (r *registry[T]) list() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.members))
}

// seal rejects further additions, and reports whether this is the first call.
func (r *registry[T]) seal() (first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	first, r.sealed = !r.sealed, true
	return first
}

// adopt has Client.Close call close, unless release is called first. It returns ErrClosed once Client.Close has begun.
//
// close runs on a goroutine of its own while the connections and the producers still work, possibly at the same time
// as the application's own calls. Its context ends after closeGrace, and Client.Close does not wait longer than that.
// Its error is logged. release may be called repeatedly, also from close.
func (c *Client) adopt(close func(context.Context) error) (release func(), err error) {
	return func() { c.readers.remove(&close) }, c.readers.add(&close)
}

// Close closes the client's consumers, workers and producers as their own Close would, and then its connections. In an
// outage it gives up after 5 seconds: the remaining records fail with ErrClosed, and their number is logged. A later
// Producer.Close returns that failure.
//
// Close may be called repeatedly, concurrently, and from a callback.
func (c *Client) Close() {
	first := c.producers.seal()
	producers := c.producers.list()
	var caller *Producer // whose callback this is
	if i := slices.IndexFunc(producers, func(p *Producer) bool { return p.runner.isCaller() }); i >= 0 {
		caller = producers[i]
	}
	if !first {
		if caller == nil { // otherwise the first call is waiting for this one
			<-c.closed
		}
		return
	}
	defer close(c.closed)
	ctx, cancel := context.WithTimeout(context.Background(), closeGrace)
	defer cancel()

	var closing sync.WaitGroup
	c.readers.seal()
	for _, close := range c.readers.list() {
		closing.Go(func() {
			if err := (*close)(ctx); err != nil {
				c.log.warn("closing the client has left work unfinished", "error", err)
			}
		})
	}
	for _, p := range producers {
		p.endLinger()
	}
	waitAtMost(readersGrace, closing.Wait)

	var storing sync.WaitGroup
	for _, p := range producers {
		storing.Go(func() { p.closeWithClient(ctx, p != caller) })
	}
	deadline, _ := ctx.Deadline()
	waitAtMost(time.Until(deadline), closing.Wait, storing.Wait)

	c.cancel(ErrClosed)
	waitAtMost(callbackGrace, closing.Wait, storing.Wait, c.running.Wait, c.conns.wait)
}

// waitAtMost returns when all waits have, or after limit.
func waitAtMost(limit time.Duration, waits ...func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, wait := range waits {
			wait()
		}
	}()
	select {
	case <-done:
	case <-time.After(limit):
	}
}
