package kafka

import (
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"ringlog/frontend/kafka/fetchsession"
)

const (
	sessionStripesMax = 64
	// stripeSessionsMin leaves a stripe of a full cache a choice of sessions to evict.
	stripeSessionsMin = 15
	// sessionStripeShift is the lowest of the bits of a session id that select its stripe.
	sessionStripeShift = 24
)

// fetchSessions are the sessions of all connections, in stripes with a lock each. The limits apply to their sum. A new
// session evicts unused sessions from any stripe, and active ones only from its own, random stripe.
type fetchSessions struct {
	stripes []sessionStripe
	budget  *sessionBudget
}

// sessionStripe is locked for the partitions of one session and never across a wait, so a shard may lock it.
type sessionStripe struct {
	mu    sync.Mutex
	cache *fetchsession.Cache
	_     [112]byte // no cache line is shared
}

func newFetchSessions(sessionsMax int) fetchSessions {
	return stripeSessions(fetchsession.Options{SessionsMax: sessionsMax, PartitionsMax: fetchSessionPartitionsMax})
}

func stripeSessions(limits fetchsession.Options) fetchSessions {
	stripes := make([]sessionStripe, min(max(limits.SessionsMax/stripeSessionsMin, 1), sessionStripesMax))
	budget := &sessionBudget{limits: limits}
	for i := range stripes {
		stripes[i].cache = fetchsession.NewShared(limits, budget)
	}
	return fetchSessions{stripes, budget}
}

// newSessionID draws a candidate for Cache.Create. One bit stays clear, so that the next free id has the same stripe.
func newSessionID() int32 { return rand.Int32()&^(1<<(sessionStripeShift-1)) + 1 }

// lock returns the stripe of a session, locked.
func (f *fetchSessions) lock(id int32) *sessionStripe {
	stripe := &f.stripes[int(uint32(id)>>sessionStripeShift)%len(f.stripes)]
	stripe.mu.Lock()
	return stripe
}

func (f *fetchSessions) end(id int32) {
	stripe := f.lock(id)
	defer stripe.mu.Unlock()
	stripe.cache.End(id)
}

// evictUnused makes room for a new session, so that it evicts no active one while another stripe has an unused one.
func (f *fetchSessions) evictUnused(nowMillis int64, partitions int) {
	b := f.budget
	if nowMillis <= b.noneUnusedUntil.Load() {
		return
	}
	earliest := int64(math.MaxInt64)
	for i := 0; i < len(f.stripes); {
		if b.fits(b.used.Load(), 1, partitions) {
			return
		}
		if evicted, until := f.stripes[i].evictUnused(nowMillis); !evicted {
			i, earliest = i+1, min(earliest, until)
		}
	}
	b.noneUnusedUntil.Store(earliest)
}

func (s *sessionStripe) evictUnused(nowMillis int64) (evicted bool, noneUntilMillis int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cache.EvictUnused(nowMillis)
}

// FetchSessions describes the fetch sessions of all connections.
func (p *Protocol) FetchSessions() fetchsession.Status {
	var sum fetchsession.Status
	for i := range p.sessions.stripes {
		stripe := &p.sessions.stripes[i]
		stripe.mu.Lock()
		status := stripe.cache.Status()
		stripe.mu.Unlock()
		sum.Sessions += status.Sessions
		sum.Partitions += status.Partitions
		sum.Evictions += status.Evictions
	}
	return sum
}

// sessionBudget is the fetchsession.Budget of all stripes.
type sessionBudget struct {
	limits fetchsession.Options
	used   atomic.Int64 // sessions<<32 + partitions

	// noneUnusedUntil, in milliseconds, keeps clients that get no session from locking every stripe on each fetch.
	noneUnusedUntil atomic.Int64
}

func (b *sessionBudget) fits(used int64, sessions, partitions int) bool {
	return int(used>>32)+sessions <= b.limits.SessionsMax && int(uint32(used))+partitions <= b.limits.PartitionsMax
}

// Add implements fetchsession.Budget.
func (b *sessionBudget) Add(sessions, partitions int) bool {
	for {
		used := b.used.Load()
		if !b.fits(used, sessions, partitions) {
			return false
		}
		if b.used.CompareAndSwap(used, used+int64(sessions)<<32+int64(partitions)) {
			return true
		}
	}
}
