package client

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// registry holds the close functions of the objects that a Client has created and that are still open.
type registry struct {
	mu      sync.Mutex
	sealed  bool
	closers map[*func(context.Context) error]struct{}
}

func (r *registry) add(close func(context.Context) error) (release func(), err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sealed {
		return nil, ErrClosed
	}
	if r.closers == nil {
		r.closers = map[*func(context.Context) error]struct{}{}
	}
	r.closers[&close] = struct{}{}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.closers, &close)
	}, nil
}

// seal rejects further additions and returns the registered functions.
func (r *registry) seal() []*func(context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sealed = true
	return slices.Collect(maps.Keys(r.closers))
}

// adopt has Client.Close call close, unless release is called first. It returns ErrClosed once Client.Close has begun.
//
// close runs on a goroutine of its own while the connections and the producers still work, possibly at the same time
// as the application's own calls. Its context ends after closeGrace, and Client.Close does not wait longer than that.
// Its error is logged. release may be called repeatedly, also from close.
func (c *Client) adopt(close func(context.Context) error) (release func(), err error) {
	return c.readers.add(close)
}

// closeAll runs close functions concurrently, and waits for them until ctx ends.
func (c *Client) closeAll(ctx context.Context, closers []*func(context.Context) error) {
	done := make(chan struct{}, len(closers))
	for _, close := range closers {
		go func() {
			if err := (*close)(ctx); err != nil {
				c.log.warn("closing the client has left work unfinished", "error", err)
			}
			done <- struct{}{}
		}()
	}
	for range closers {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}
