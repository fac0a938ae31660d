package client

import (
	"context"
	"maps"
	"slices"
	"time"

	wire "ringlog/internal/nativewire"
)

const (
	// watchedBrokers is how many brokers are asked to announce changes. A frozen one cannot announce its own fencing.
	watchedBrokers = 2
	// fencedTimeout replaces BrokerTimeout for a broker that has just been fenced. One that is shutting down still responds.
	fencedTimeout = 250 * time.Millisecond
)

// roster is the newest list of brokers that any of them has sent. Unlike a snapshot, it does not wait for a load in progress.
type roster struct {
	live     []string             // addresses, in order
	fenced   map[string]time.Time // when addresses left the list
	replaced chan struct{}
}

func (r *roster) justFenced(address string) bool {
	at, fenced := r.fenced[address]
	return fenced && time.Since(at) < metadataMaxAge
}

// updateRoster reports whether a response has changed the roster.
func (m *metadataCache) updateRoster(response *wire.Metadata) bool {
	var live []string
	for _, b := range response.Brokers {
		if b.Address != "" {
			live = append(live, b.Address)
		}
	}
	slices.Sort(live)
	m.mu.Lock()
	defer m.mu.Unlock()
	if response.ClusterID == m.rosterCluster && response.Index < m.rosterIndex {
		return false
	}
	m.rosterCluster, m.rosterIndex = response.ClusterID, response.Index
	old := m.roster.Load()
	if slices.Equal(old.live, live) {
		return false
	}
	next := &roster{live: live, fenced: map[string]time.Time{}, replaced: make(chan struct{})}
	maps.Copy(next.fenced, old.fenced)
	for _, address := range old.live {
		next.fenced[address] = time.Now()
	}
	maps.DeleteFunc(next.fenced, func(address string, _ time.Time) bool {
		return slices.Contains(live, address) || !next.justFenced(address)
	})
	m.roster.Store(next)
	close(old.replaced)
	return true
}

// watchBroker keeps the broker at a position of the roster ready to announce changes of the roster.
func (m *metadataCache) watchBroker(ctx context.Context, position int) {
	for ok := true; ok; ok = pause(ctx, retryBackoff) {
		r := m.roster.Load()
		var changed <-chan struct{} = m.current.Load().replaced
		if topics := m.oneTopic(); len(r.live) > 1 && len(topics) > 0 {
			changed = m.loadRoster(ctx, r.live[position%len(r.live)], topics)
		}
		select {
		case <-changed:
		case <-r.replaced:
		case <-time.After(metadataMaxAge):
		case <-ctx.Done():
		}
	}
}

// oneTopic returns a tracked topic, if there is one. A broker announces nothing to a client that has named none.
func (m *metadataCache) oneTopic() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name := range m.tracked {
		return []string{name}
	}
	return nil
}

// loadRoster returns the signal of the broker's next announcement, or nil if it has failed.
func (m *metadataCache) loadRoster(ctx context.Context, address string, topics []string) signal {
	var response wire.Metadata
	c, err := m.conns.get(address)
	if err != nil || c.call(ctx, wire.KindMetadata, &wire.MetadataRequest{Topics: topics}, &response) != nil {
		return nil
	}
	if m.updateRoster(&response) {
		m.refreshSoonFrom(address)
	}
	return c.changed
}
