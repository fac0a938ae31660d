package engine

import (
	"sync"
	"time"

	"ringlog/engine/disk"
)

// A sleeping shard can lend itself to another thread: to a caller (inline.go), or to the watchdog (blocked.go).
//
//	shard's thread    turn ─▶ lend ─▶ sleeps on its disk ─────────────▶ takeBack ─▶ turn
//	caller's thread                   visit ─▶ a job is ready ─▶ wakes ─┘
//
// A visit is a turn without the wait and without jobs, which are coroutines of the shard's own thread.

// shardHosting is a shard's state for visits.
type shardHosting struct {
	foreign int // operations in flight that are not on the shard's disk

	visited     bool              // a caller's thread is running the shard
	interrupted bool              // a visit has left settle unfinished
	outgoing    []*disk.Operation // submitted during a visit

	// mu is held during a visit.
	mu struct {
		sync.Mutex
		lent     bool              // the whole shard, except for its disk and finished, belongs to the holder of mu
		waiting  bool              // the same for the watchdog: see blocked.go
		returned []*disk.Operation // finished on a caller's thread
	}
}

// wait is the disk's Wait in a turn. It leaves the finished operations in s.finished.
func (s *shard) wait(wait time.Duration) (err error) {
	timeout := s.sleepFor(wait)
	s.noteSleep()
	s.meter.sleep(s)
	s.publishUse()
	dormant := s.hasNothing()
	if dormant {
		s.dormant.Store(true)
	}
	if s.lendsToCallers() {
		timeout = s.lendToCallers(timeout)
	}
	err = s.waitForDisk(timeout)
	if dormant {
		s.dormant.Store(false)
	}
	if s.lendsToCallers() {
		s.takeBack()
	}
	s.now = s.options.Monotonic()
	s.noteWake()
	s.meter.wake(s.now)
	if s.hosting.interrupted {
		s.hosting.interrupted = false
		s.settle()
	}
	return err
}

// takeBack ends the visits. It adds the operations that callers have finished to s.finished, and gives the disk those
// that they have left.
func (s *shard) takeBack() {
	g := &s.hosting
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.lent = false
	s.takeReturned(func(op *disk.Operation) { s.finished = append(s.finished, op) })
	for _, op := range g.outgoing {
		g.foreign--
		s.disk.Submit(op)
	}
	clear(g.outgoing)
	g.outgoing = g.outgoing[:0]
}

// takeReturned passes on the operations that callers have finished. REQUIRES: hosting.mu is locked.
func (s *shard) takeReturned(take func(*disk.Operation)) {
	g := &s.hosting
	for _, op := range g.mu.returned {
		g.foreign--
		take(op)
	}
	clear(g.mu.returned)
	g.mu.returned = g.mu.returned[:0]
}

// queueDuringVisit keeps op and reports whether it did, because only the shard's own thread may use the disk.
func (s *shard) queueDuringVisit(op *disk.Operation) bool {
	g := &s.hosting
	if !g.visited {
		return false
	}
	g.foreign++
	g.outgoing = append(g.outgoing, op)
	return true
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
