// Package gateway implements package extension on a broker.
//
//	listener ─▶ added frontend ─▶ session ─▶ route ─▶ broker
//	                              login, ACLs,  └──▶ peer call ─▶ broker of the leader or coordinator
//	                              quotas, memory
//
// The node that a client talks to authorizes each operation; the node that receives it trusts its peers.
// Operations run on the caller's goroutine and block.
//
// This package is implementation, and can change in any release.
package gateway

import (
	"context"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/extension"
	"ringlog/internal/base/apistats"
	"ringlog/internal/base/ratelog"
)

const (
	// operationTimeout bounds an operation with its retries, not counting a read's wait for records.
	operationTimeout = 30 * time.Second

	retryPauseMin = 5 * time.Millisecond
	retryPauseMax = 250 * time.Millisecond
)

// Options configures a Gateway.
type Options struct {
	Broker           *broker.Broker
	Memory           *admission.Memory
	Stats            *apistats.Recorder
	AutoCreateTopics bool
	DeleteTopics     bool
	Logger           *slog.Logger
	Relay            RelayOptions
}

// Gateway is safe for concurrent use.
type Gateway struct {
	Options
	log        *ratelog.Logger
	producers  producers
	forwarding forwarding
	calls      peerCalls
	leases     leases
	jobLines   jobLines
	largeReads slots         // see holdPage
	rotation   atomic.Uint32 // chooses partitions for records without a key
	hub        hub
	catalog    catalog
	localMarks marks
	digested   atomic.Pointer[digestedAccess]

	draining, closing context.Context
	drain, close      context.CancelFunc
	entering          sync.RWMutex // orders active.Add before active.Wait
	active            sync.WaitGroup
}

// New returns a gateway to a started broker.
func New(o Options) *Gateway {
	g := &Gateway{Options: o, log: ratelog.New(o.Logger, ratelog.Interval), largeReads: make(slots, 1)}
	g.hub.init(g)
	g.closing, g.close = context.WithCancel(context.Background())
	g.draining, g.drain = context.WithCancel(g.closing)
	g.leases.granted = map[string]*lease{}
	g.jobLines.lines = map[worker]*jobLine{}
	g.calls.init(g)
	return g
}

// Local returns the log for this process, which is not subject to ACLs, quotas or request memory.
func (g *Gateway) Local() extension.Log {
	return struct{ extension.Log }{&session{g: g}}
}

// Drain ends reads and retries, so that they do not hold up a shutdown. Writes in progress go on.
func (g *Gateway) Drain() { g.drain() }

// Close ends all operations and waits for them. The broker is not used afterwards.
func (g *Gateway) Close() {
	g.entering.Lock()
	g.close()
	g.entering.Unlock()
	g.active.Wait()
	g.leases.close()
}

// run gives op a context that ends with the timeout or the gateway.
func (g *Gateway) run(ctx context.Context, timeout time.Duration, op func(context.Context) error) error {
	g.entering.RLock()
	open := g.closing.Err() == nil
	if open {
		g.active.Add(1)
	}
	g.entering.RUnlock()
	if !open {
		return errStopping
	}
	defer g.active.Done()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(g.closing, cancel)()
	return op(ctx)
}

// awaitCurrent must precede the checks of an operation. After a pause, they would use outdated ACLs, users and topics.
func (g *Gateway) awaitCurrent(ctx context.Context) error {
	if err := g.Broker.AwaitCurrent(ctx); err != nil {
		return fail(extension.ErrUnavailable, "cannot check the request: %v; try another broker", err)
	}
	return nil
}

// untilDrained returns a context that also ends with Drain.
func (g *Gateway) untilDrained(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(g.draining, func() { cancel(errStopping) })
	return ctx, func() { stop(); cancel(nil) }
}

// retry repeats attempt while the leader or coordinator is unavailable, and returns its last error.
func (g *Gateway) retry(ctx context.Context, attempt func() error) error {
	for pause := retryPauseMin; ; pause = min(2*pause, retryPauseMax) {
		_, replaced := g.Broker.WatchImage()
		err := attempt()
		if !retriable(err) || ctx.Err() != nil {
			return err
		}
		select {
		case <-replaced:
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		case <-g.draining.Done():
			return err
		}
	}
}

// panicked counts and logs a panic of an added frontend.
func (g *Gateway) panicked(frontend string, cause any) {
	g.Stats.Panic()
	g.log.Error("frontend panicked; its connection is closed", "frontend", frontend, "cause", cause, "stack", string(debug.Stack()))
}
