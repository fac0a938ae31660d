package cluster

// Propose returns once the live brokers show a change. It does not wait for a broker that is paused or has no lease, so
// such a broker may lack a revocation or a topic that clients already know of. It therefore surveys the voters for the
// index that they have applied, and requests wait in AwaitCurrent while it catches up:
//
//	any state ── pause ──────────────▶ catchingUp
//	current ──── a voter is ahead ───▶ catchingUp
//	stranded ─── a leader is back ───▶ catchingUp
//	any state ── index reached ──────▶ current
//	any state ── index not reached ──▶ behind if the quorum has a leader, and otherwise stranded
//
// A survey needs no controller and writes nothing, so an election delays only a broker that is behind. One that reaches
// no voter cannot tell whether it is the last one running. It has nothing to catch up with, and counts as current.

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/raftctl"
)

const (
	// lagInterval is the time between two ticks, and between two surveys.
	lagInterval = 500 * time.Millisecond
	// tickGapMax is the longest time between two ticks that is no pause. Propose waits longer than that.
	tickGapMax = propagationTimeout - lagInterval
	// catchUpTimeout bounds the wait for the index that a survey has found.
	catchUpTimeout = 3 * time.Second
)

var errBehind = errors.New("this broker has not received the latest metadata")

type lagPhase int

const (
	lagCurrent    lagPhase = iota // requests are served
	lagCatchingUp                 // requests wait
	lagBehind                     // requests fail, because other brokers can serve them
	lagStranded                   // requests are served, because no newer metadata can arrive
)

// lagState decides whether the metadata may be used. It does no I/O.
type lagState struct {
	phase lagPhase
	// tickedAt is when the process was last seen running, and resumedAt when its last pause ended.
	tickedAt, resumedAt time.Duration
}

// tick must precede each other use of the state, because any goroutine may be the first to run after a pause.
func (s *lagState) tick(now time.Duration) {
	if now-s.tickedAt > tickGapMax {
		s.phase, s.resumedAt = lagCatchingUp, now
	}
	s.tickedAt = now
}

// foundAhead notes that a voter has newer metadata. Requests do not wait again for a broker that has failed to catch up,
// unless the quorum was down then and works now.
func (s *lagState) foundAhead(hasLeader bool) {
	if s.phase == lagCurrent || s.phase == lagStranded && hasLeader {
		s.phase = lagCatchingUp
	}
}

// finishSurvey takes the outcome of a survey. One that began before a pause says nothing about the time after it.
func (s *lagState) finishSurvey(began time.Duration, reached, hasLeader bool) {
	switch {
	case began < s.resumedAt:
	case reached:
		s.phase = lagCurrent
	case hasLeader:
		s.phase = lagBehind
	default:
		s.phase = lagStranded
	}
}

// usableUntil returns until when requests may be served without another tick.
func (s *lagState) usableUntil() time.Duration {
	if s.phase == lagCurrent || s.phase == lagStranded {
		return s.tickedAt + tickGapMax
	}
	return 0
}

// lag drives a lagState.
type lag struct {
	usableUntil atomic.Int64 // copy of state.usableUntil for the request path
	wake        signal       // starts a survey

	mu      sync.Mutex
	state   lagState
	changed chan struct{} // closed when the phase changes
}

// updateLag ticks and applies change, which may be nil. It returns the phase, and a channel that is closed when that ends.
func (n *Node) updateLag(change func(*lagState)) (lagPhase, <-chan struct{}) {
	l := &n.lag
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.state.phase
	l.state.tick(n.now())
	if change != nil {
		change(&l.state)
	}
	l.usableUntil.Store(int64(l.state.usableUntil()))
	if l.state.phase != before {
		close(l.changed)
		l.changed = make(chan struct{})
	}
	return l.state.phase, l.changed
}

// Current reports whether AwaitCurrent would return nil at once. It does not block.
func (n *Node) Current() bool { return int64(n.now()) < n.lag.usableUntil.Load() }

// AwaitCurrent waits while this broker catches up with metadata that it may have missed. It fails if the broker cannot
// do so although the quorum works. It must follow Attach.
func (n *Node) AwaitCurrent(ctx context.Context) error {
	for !n.Current() {
		switch phase, changed := n.updateLag(nil); phase {
		case lagBehind:
			return errBehind
		case lagCatchingUp:
			n.lag.wake.notify()
			select {
			case <-changed:
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-n.ctx.Done():
				return context.Cause(n.ctx)
			}
		}
	}
	return nil
}

// watchLag ticks, and asks for surveys while the broker may miss changes.
func (n *Node) watchLag() {
	for ok := true; ok; ok = pacing.Sleep(n.ctx, lagInterval) == nil {
		if phase, _ := n.updateLag(nil); phase != lagCurrent || !n.LeaseValid() {
			n.lag.wake.notify()
		}
	}
}

// catchUpWithVoters runs the surveys, one at a time.
func (n *Node) catchUpWithVoters() {
	for {
		select {
		case <-n.lag.wake:
		case <-n.ctx.Done():
			return
		}
		var began time.Duration
		n.updateLag(func(s *lagState) { began = s.tickedAt })
		reached, hasLeader := true, false
		if services := n.services.Load(); services != nil { // startup catches up by itself
			reached, hasLeader = n.awaitVoters(services)
		}
		n.updateLag(func(s *lagState) { s.finishSurvey(began, reached, hasLeader) })
	}
}

// awaitVoters waits until requests see the metadata that the voters have. If they do not in time, it reports whether the
// quorum has a leader.
func (n *Node) awaitVoters(services *Services) (reached, hasLeader bool) {
	index, witness := n.newestApplied()
	expired, cancel := context.WithTimeout(n.ctx, 0)
	defer cancel()
	if services.AwaitIndex(expired, index) == nil { // requests can see an older image than this node has applied
		return true, false
	}
	n.updateLag(func(s *lagState) { s.foundAhead(witness != noWitness) })
	waiting, cancel := context.WithTimeout(n.ctx, catchUpTimeout)
	defer cancel()
	if services.AwaitIndex(waiting, index) == nil {
		return true, false
	}
	if witness == noWitness {
		return false, false
	}
	asking, cancel := context.WithTimeout(n.ctx, lagInterval)
	defer cancel()
	status, err := n.progressOf(asking, witness) // it may not have noticed the loss of its leader before the wait
	return false, err != nil || status.LeaderID >= 0
}

const noWitness = -1

// newestApplied returns the highest index that a majority of the voters report, or those that respond in time. witness
// is another voter that has a leader, or noWitness.
func (n *Node) newestApplied() (uint64, int32) {
	var mu sync.Mutex
	var index uint64
	witness := int32(noWitness)
	voters, _ := n.image().Voters()
	n.askUntilEnough(n.ctx, voters, len(voters)/2+1, func(ctx context.Context, voter int32) bool {
		status, err := n.progressOf(ctx, voter)
		if err != nil {
			return false
		}
		mu.Lock()
		defer mu.Unlock()
		index = max(index, status.Applied)
		if voter != n.id() && status.LeaderID >= 0 && slices.Contains(status.Voters, voter) {
			witness = voter
		}
		return true
	})
	mu.Lock()
	defer mu.Unlock()
	return index, witness
}

// progressOf tries twice, because the voter may have closed a connection during a pause.
func (n *Node) progressOf(ctx context.Context, voter int32) (raftctl.Status, error) {
	status, err := n.calls.progress.Call(ctx, voter, struct{}{})
	if err != nil {
		return n.calls.progress.Call(ctx, voter, struct{}{})
	}
	return status, nil
}
