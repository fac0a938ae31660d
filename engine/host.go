package engine

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
)

// While the work of a disk's shards fits on one core (host_load.go), more threads only add handoffs. The first shard, the
// host, then also runs the others, its guests:
//
//	guest's thread   turn ─▶ lend ─▶ sleeps on its own ring ────────────────────▶ takeBack ─▶ turn
//	host's thread             message, timer or completion ─▶ visit ─▶ a job is ready ─┘
//
// A visit is a turn without the wait and without jobs, which are coroutines of the guest's thread. Its operations go to the
// host's ring. Logs, journals and memory stay with their shard, so hosting starts and ends at no cost.
//
// A host serves only its own disk, so a disk that blocks it delays no other.

const (
	// lendMax bounds a guest's sleep, and so the time for which a blocked host can delay its messages.
	lendMax = 200 * time.Millisecond
	// hostOperationsMax keeps half of a default ring free for the host itself.
	hostOperationsMax = 128
)

// host is what the shards of a disk share in order to run on one thread.
type host struct {
	shard *shard
	load  hostLoad

	available atomic.Bool   // the host's disk is open and can run the operations of guests
	pending   atomic.Uint64 // slots of the guests that need a visit
}

// shardHosting is a shard's state as a host or as a guest.
type shardHosting struct {
	host     *host  // nil if the shard always runs alone
	wakeHost func() // requestVisit, bound once
	meter    loadMeter
	// foreign counts operations in flight: a guest's that are not on its own ring, or those that a host runs for guests.
	foreign int
	timer   timer // in the host's timers: the guest's next deadline

	hosted      bool              // the guest's last sleep was lent
	visited     bool              // the host's thread is running the guest
	interrupted bool              // a visit has left settle unfinished
	outgoing    []*disk.Operation // for the host's ring

	// mu is held during a visit.
	mu struct {
		sync.Mutex
		lent     bool              // the whole shard, except for its disk and finished, belongs to the holder of mu
		waiting  bool              // the same for the watchdog: see blocked.go
		returned []*disk.Operation // finished on the host's ring
	}
}

// appointHosts runs before the shards' loops. Pinned shards stay on the CPUs that they were given.
func (e *Engine) appointHosts() {
	for _, v := range e.volumes {
		if len(v.shards) < 2 || len(v.options.Affinity) > 0 {
			continue
		}
		h := &host{shard: v.shards[0]}
		for _, s := range v.shards {
			s.hosting.host, s.hosting.wakeHost = h, s.requestVisit
		}
	}
}

func (s *shard) isHost() bool  { return s.hosting.host != nil && s.slot == 0 }
func (s *shard) isGuest() bool { return s.hosting.host != nil && s.slot > 0 }

func (h *host) active() bool { return h.load.fits.Load() && h.available.Load() }

// canShare reports whether the shard can be a host or a guest now.
func (s *shard) canShare() bool {
	_, ok := s.disk.(disk.Proxy)
	return ok && !s.closing && !s.detached
}

// requestVisit makes the host visit or wake the guest. Any goroutine calls it.
func (s *shard) requestVisit() {
	h := s.hosting.host
	h.pending.Or(1 << s.slot)
	h.shard.inbox.rouse()
}

// wait is the disk's Wait in a turn. It leaves the finished operations in s.finished.
func (s *shard) wait(wait time.Duration) (err error) {
	if s.isHost() {
		s.hosting.host.serve()
	}
	lends := s.isGuest() && s.hosting.host.active() && s.canShare()
	s.hosting.hosted = lends
	timeout := s.sleepFor(wait)
	if s.isHost() && s.hosting.host.pending.Load() != 0 { // after sleepFor, from when on a request wakes the host
		timeout = 0
	}
	if lends = lends && timeout > 0; !lends {
		s.submitOutgoing()
	}
	s.noteSleep()
	shares := lends || s.isGuest() && s.hosting.foreign > 0
	if shares {
		timeout = s.lend(lends, timeout)
	} else if s.lendsToCallers() {
		timeout = s.lendToCallers(timeout)
	}
	err = s.waitForDisk(timeout)
	if shares || s.lendsToCallers() {
		s.takeBack()
	}
	s.now = s.options.Monotonic()
	s.noteWake()
	if s.hosting.interrupted {
		s.hosting.interrupted = false
		s.settle()
	}
	return err
}

// lend allows visits, if lends is set, and returns how long the guest may sleep.
func (s *shard) lend(lends bool, timeout time.Duration) time.Duration {
	g := &s.hosting
	submits := len(g.outgoing) > 0
	g.mu.Lock()
	returned := len(g.mu.returned) > 0
	g.mu.lent = lends && !returned
	g.mu.Unlock()
	if returned {
		return 0
	}
	if submits {
		s.requestVisit()
	}
	return min(timeout, lendMax)
}

// takeBack ends lend, and adds the operations that the host has finished to s.finished.
func (s *shard) takeBack() {
	g := &s.hosting
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.lent = false
	s.takeReturned(func(op *disk.Operation) { s.finished = append(s.finished, op) })
	s.submitOutgoing()
}

// takeReturned passes on the operations that the host has finished. REQUIRES: hosting.mu is locked.
func (s *shard) takeReturned(take func(*disk.Operation)) {
	g := &s.hosting
	for _, op := range g.mu.returned {
		g.foreign--
		take(op)
	}
	clear(g.mu.returned)
	g.mu.returned = g.mu.returned[:0]
}

// queueForHost keeps op for the host's ring and reports whether it did. The guest's own thread does so too: otherwise each
// completion would wake it, and make it submit the next operation to its own ring again.
func (s *shard) queueForHost(op *disk.Operation) bool {
	g := &s.hosting
	if !g.visited && (!g.hosted || jobOf(op) != nil) {
		return false
	}
	g.foreign++
	g.outgoing = append(g.outgoing, op)
	return true
}

// submitOutgoing gives the guest's own disk the operations that the host has not taken.
func (s *shard) submitOutgoing() {
	g := &s.hosting
	for _, op := range g.outgoing {
		g.foreign--
		s.disk.Submit(op)
	}
	clear(g.outgoing)
	g.outgoing = g.outgoing[:0]
}

// serve visits each guest that needs it, or wakes its thread.
func (h *host) serve() {
	h.setAvailable(h.shard.canShare())
	if h.pending.Load() == 0 {
		return
	}
	for slots := h.pending.Swap(0); slots != 0; slots &= slots - 1 {
		if guest := h.shard.volume.shards[bits.TrailingZeros64(slots)]; !h.visit(guest) {
			guest.inbox.interrupt()
		}
	}
}

func (h *host) setAvailable(available bool) {
	if h.available.Load() != available {
		h.available.Store(available)
		h.wakeGuests()
	}
}

func (h *host) wakeGuests() {
	for _, guest := range h.shard.volume.shards[1:] {
		guest.inbox.interrupt()
	}
}

// visit runs a turn of s. It returns false if the guest's own thread has to go on.
func (h *host) visit(s *shard) bool {
	g := &s.hosting
	g.mu.Lock()
	defer g.mu.Unlock()
	h.shard.timers.clear(&g.timer)
	if !g.mu.lent || !h.active() || h.shard.disk.InFlight() >= hostOperationsMax {
		return false
	}
	own := s.thread
	s.thread, g.visited = h.shard.thread, true
	s.readClocks()
	if len(g.mu.returned) > 0 {
		s.takeReturned(s.complete)
		s.report()
	}
	if g.interrupted = len(s.readyJobs) > 0; !g.interrupted {
		s.work()
	}
	s.noteProgress()
	s.thread, g.visited = own, false
	h.submitFor(s)
	h.shard.hosting.meter.messages += g.meter.messages
	g.meter.messages = 0
	if g.interrupted {
		g.mu.lent = false
		return false
	}
	if s.sleepFor(-1) == 0 {
		h.pending.Or(1 << s.slot)
	} else if at, ok := s.timers.next(); ok {
		h.shard.timers.set(&g.timer, at, g)
	}
	return true
}

// expire is called by the host at a guest's deadline.
func (g *shardHosting) expire(*shard) { g.wakeHost() }

func (h *host) submitFor(s *shard) {
	g := &s.hosting
	for _, op := range g.outgoing {
		h.shard.hosting.foreign++
		h.shard.submitted, s.submitted = true, false
		h.shard.disk.(disk.Proxy).SubmitFor(s.disk, op)
	}
	clear(g.outgoing)
	g.outgoing = g.outgoing[:0]
}

// giveBack passes an operation that has finished on the host's ring to its guest.
func (h *host) giveBack(op *disk.Operation) {
	h.shard.hosting.foreign--
	h.shard.doubtFlush(op) // a failed syncfs counts before the completions that follow it
	h.pending.Or(1 << op.Origin)
	g := &h.shard.volume.shards[op.Origin].hosting
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.returned = append(g.mu.returned, op)
}

// needsOwnThread reports whether a visit has come to a job that can continue.
func (s *shard) needsOwnThread(watchers bool) bool {
	g := &s.hosting
	g.interrupted = g.interrupted || len(s.readyJobs) > 0
	for i := 0; watchers && !g.interrupted && i < len(s.watchers); i++ {
		condition := s.watchers[i].condition
		g.interrupted = condition == nil || condition()
	}
	return g.interrupted
}

// leaveHost takes back a guest's operations when the engine is halted. The host finishes them before it ends.
func (s *shard) leaveHost() {
	s.hosting.hosted = false
	if s.submitOutgoing(); s.isGuest() && s.hosting.foreign > 0 {
		<-s.hosting.host.shard.ended
		s.hosting.mu.Lock()
		defer s.hosting.mu.Unlock()
		s.takeReturned(s.complete)
	}
}
