package client

// Leaving a broker for a request that any broker can serve. The request is never sent to two brokers at once: the first
// attempt is abandoned only when another broker is known to do better, and only once, so that requests finish when all
// brokers are slow.

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

const (
	// probeDelay is how long a request waits before its broker is pinged, and then how long that ping may take.
	probeDelay = 500 * time.Millisecond
	// probeInterval separates the pings of the other brokers.
	probeInterval = 250 * time.Millisecond
)

// brokerCall makes requests to one broker. It may be repeated.
type brokerCall func(ctx context.Context, address string) error

// brokerSearch waits for a better broker than address. It returns "" if ctx ends first.
type brokerSearch func(ctx context.Context, address string) string

// withFallback calls address, unless a search finds a better broker before that call has finished.
func withFallback(ctx context.Context, address string, call brokerCall, searches ...brokerSearch) error {
	attempt, cancel := context.WithCancel(ctx)
	found := make(chan string, len(searches))
	var searching sync.WaitGroup
	for _, search := range searches {
		searching.Go(func() {
			if other := search(attempt, address); other != "" {
				found <- other
				cancel()
			}
		})
	}
	err := call(attempt, address)
	cancel()
	searching.Wait()
	if err != nil && len(found) > 0 {
		return call(ctx, <-found)
	}
	return err
}

// callAny makes one attempt at a request that any broker can serve.
func (m *metadataCache) callAny(ctx context.Context, conns *pool, kind wire.Kind, request, response wire.Message) error {
	source := m.source()
	return withFallback(ctx, source, func(ctx context.Context, address string) error {
		if address != source {
			m.refreshSoonFrom(address) // makes it the source
		}
		return conns.call(ctx, address, kind, request, response)
	}, m.searchResponsive(conns))
}

// searchNewer is a brokerSearch for one that has shown newer metadata than the snapshot has.
func (m *metadataCache) searchNewer(ctx context.Context, address string) string {
	for pacing.Sleep(ctx, fencedTimeout) == nil {
		if origin := m.origin.Load(); origin.address != address && origin.index > m.current.Load().index {
			return origin.address
		}
	}
	return ""
}

// searchResponsive searches for a broker that responds while the connection of conns to the first one is silent. A slow
// request or a long response does not count as silence.
func (m *metadataCache) searchResponsive(conns *pool) brokerSearch {
	return func(ctx context.Context, address string) string {
		for pacing.Sleep(ctx, probeDelay-rand.N(probeDelay/5)) == nil {
			others := m.alternativesTo(address)
			if len(others) == 0 {
				break
			}
			c, err := conns.getForCalls(address)
			if err != nil {
				break
			}
			reads := c.reads.Load()
			silent := func() bool { return c.reads.Load() == reads && !c.muted(time.Now()) }
			c.ping(time.Now())
			if pacing.Sleep(ctx, probeDelay) == nil && silent() {
				if other := m.firstToRespond(ctx, others); other != "" && silent() {
					return other
				}
			}
		}
		return ""
	}
}

// alternativesTo returns the other live brokers, followed by the other seeds.
func (m *metadataCache) alternativesTo(address string) (others []string) {
	for _, other := range slices.Concat(m.roster.Load().live, m.seeds) {
		if other != address && !slices.Contains(others, other) {
			others = append(others, other)
		}
	}
	return others
}

// firstToRespond pings one more address after each probeInterval or failure. It returns "" if all of them fail.
func (m *metadataCache) firstToRespond(ctx context.Context, addresses []string) string {
	var pinging sync.WaitGroup
	defer pinging.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan string, len(addresses))
	for started, failed := 0, 0; failed < len(addresses); {
		var next <-chan time.Time
		if started < len(addresses) {
			address := addresses[started]
			started++
			next = time.After(probeInterval)
			pinging.Go(func() {
				if m.conns.call(ctx, address, wire.KindPing, &wire.Empty{}, &wire.Empty{}) != nil {
					address = ""
				}
				results <- address
			})
		}
		select {
		case address := <-results:
			if address != "" {
				return address
			}
			failed++
		case <-next:
		}
	}
	return ""
}

// trackOutdated forgets the newest index when the brokers, asked in turn, have had only lower ones for metadataMaxAge.
// The cluster may have been restored without the broker that sent it. REQUIRES: the turn.
func (m *metadataCache) trackOutdated(outdated bool) {
	switch {
	case !outdated:
		m.outdatedSince = time.Time{}
	case m.outdatedSince.IsZero():
		m.outdatedSince = time.Now()
		m.invalidate()
	case time.Since(m.outdatedSince) >= metadataMaxAge:
		m.mu.Lock()
		defer m.mu.Unlock()
		m.origin.Store(new(rosterOrigin))
	}
}
