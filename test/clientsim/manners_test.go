package clientsim

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"
	"weak"

	wire "ringlog/internal/nativewire"
)

const (
	mannersWindow = 10 * time.Second
	// failedDialsMax is how often a client may try one unreachable address within mannersWindow.
	failedDialsMax = 30
	// futileRequestsMax is how many requests that fail or only look for a broker each role may send within mannersWindow.
	futileRequestsMax = 150
)

// manners watches how one client treats the brokers.
type manners struct {
	process *process
	open    atomic.Int64 // connections

	mu     sync.Mutex
	dials  map[string][]time.Time // that failed, by address
	futile []time.Time

	heartbeat atomic.Pointer[time.Time] // when a broker last accepted one of any of its consumers
	// onEndTxn, if set, is called when a broker gets a request to end a transaction.
	onEndTxn atomic.Pointer[context.CancelFunc]
}

// tooMany reports whether the window that ends with the last of times has more than limit of them.
func tooMany(times []time.Time, limit int) bool {
	n := len(times)
	return n > limit && times[n-1].Sub(times[n-1-limit]) < mannersWindow
}

func (m *manners) noteFailedDial(address string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	w, times := m.process.world, append(m.dials[address], time.Now())
	m.dials[address] = times
	if tooMany(times, failedDialsMax) {
		w.failf("reconnect storm", "%s tried %s more than %d times in %v", m.process.name, address, failedDialsMax, mannersWindow)
		m.dials[address] = nil
	}
	const alikeMax = 12
	if n := len(times); n > alikeMax {
		var gaps []time.Duration
		for i := n - alikeMax; i < n; i++ {
			gaps = append(gaps, times[i].Sub(times[i-1]))
		}
		if least := slices.Min(gaps); least == slices.Max(gaps) && least < m.process.config.BrokerTimeout {
			w.failf("no jitter", "%s tries %s exactly every %v", m.process.name, address, least)
			m.dials[address] = nil
		}
	}
}

func (m *manners) noteRequest(h wire.Header) {
	if h.Kind == wire.KindMetadata || h.Kind == wire.KindFindCoordinator {
		m.noteFutile()
	}
	if cancel := m.onEndTxn.Load(); cancel != nil && h.Kind == wire.KindEndTxn {
		(*cancel)()
	}
}

func (m *manners) noteResponse(h wire.Header) {
	if h.Code == 0 && (h.Kind == wire.KindHeartbeat || h.Kind == wire.KindHeartbeatV2) {
		m.heartbeat.Store(new(time.Now()))
	}
	if h.Code != 0 && h.Kind != wire.KindFindCoordinator {
		m.noteFutile()
	}
}

func (m *manners) noteFutile() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.futile = append(m.futile, time.Now())
	if limit := futileRequestsMax * (1 + len(m.process.roles)); tooMany(m.futile, limit) {
		m.process.world.failf("request storm", "%s sent more than %d futile requests in %v", m.process.name, limit, mannersWindow)
		m.futile = nil
	}
}

// checkConnectionsLasted is for a client that has had no reason to give up a connection, however narrow its link.
func (r *run) checkConnectionsLasted() {
	if !r.world.routine || r.world.ledger.leadersChanged.Load() || slices.Contains(r.config.Brokers, misspelledBroker) {
		return
	}
	if failures := r.client.Stats().ConnectionFailures; failures > 0 {
		r.world.failf("needless reconnect", "%d connections of %s have failed without an outage", failures, r.name)
	}
}

// checkManners REQUIRES that all clients are closed.
func (w *world) checkManners() {
	if goroutines("ringlog/client.") != "" {
		<-time.After(hangMax) // a callback may still hang
		synctest.Wait()
	}
	if left := goroutines("ringlog/client."); left != "" {
		w.failf("leak", "goroutines outlive Close:\n%s", left)
	}
	for _, p := range w.processes {
		for _, m := range p.runs {
			if open := m.open.Load(); open != 0 {
				w.failf("leak", "%s has left %d connections open", p.name, open)
			}
		}
	}
}

var stackBuffer = make([]byte, 4<<20)

// goroutines returns the stacks in the caller's bubble that contain a text.
func goroutines(text string) string {
	stacks := strings.Split(string(stackBuffer[:runtime.Stack(stackBuffer, true)]), "\n\n")
	header, _, _ := strings.Cut(stacks[0], "\n")
	_, bubble, _ := strings.Cut(header, "synctest bubble")
	stacks = slices.DeleteFunc(stacks[1:], func(stack string) bool { return !strings.Contains(stack, text) || !strings.Contains(stack, bubble) })
	return strings.Join(stacks[:min(len(stacks), 8)], "\n\n")
}

// closedObjects are producers and consumers that a program has closed and dropped. Their client must not keep them.
type closedObjects struct {
	sync.Mutex
	objects []closedObject
}

type closedObject struct {
	name   string
	closed time.Time
	isKept func() bool
}

func noteClosed[T any](w *world, name string, object *T) {
	pointer := weak.Make(object)
	w.closed.Lock()
	defer w.closed.Unlock()
	w.closed.objects = append(w.closed.objects, closedObject{name, time.Now(), func() bool { return pointer.Value() != nil }})
}

// check looks at the objects whose callbacks can no longer be running.
func (c *closedObjects) check(w *world) {
	c.Lock()
	defer c.Unlock()
	old := slices.DeleteFunc(c.objects, func(o closedObject) bool { return time.Since(o.closed) <= hangMax+closeGrace })
	c.objects = nil
	const lingeringMax = 2 // the runtime may keep a stopped timer or a dead variable for a while
	for cycle := 0; len(old) > lingeringMax && cycle < 3; cycle++ {
		runtime.GC()
		old = slices.DeleteFunc(old, func(o closedObject) bool { return !o.isKept() })
	}
	if len(old) > lingeringMax {
		w.failf("leak", "%s and %d others are still in memory after their Close", old[0].name, len(old)-1)
	}
}
