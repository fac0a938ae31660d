package client

import (
	"context"
	"time"
)

// loader loads metadata from one broker. It may be repeated.
type loader func(ctx context.Context, address string) error

// loadWithFallback abandons a slow load once another broker has shown newer metadata, and loads from that one.
// It does so only once, so that loads finish when all brokers are slow. REQUIRES: the turn.
func (m *metadataCache) loadWithFallback(ctx context.Context, address string, load loader) error {
	attempt, cancel := context.WithCancel(ctx)
	fallback := make(chan string, 1)
	go func() {
		defer close(fallback)
		for pause(attempt, fencedTimeout) {
			if origin := m.origin.Load(); origin.address != address && origin.index > m.current.Load().index {
				fallback <- origin.address
				cancel()
				return
			}
		}
	}()
	err := load(attempt, address)
	cancel()
	if other, ok := <-fallback; ok && err != nil {
		return load(ctx, other)
	}
	return err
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
