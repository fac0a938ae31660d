package client

import (
	"context"
	"maps"
	"slices"
	"time"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

const (
	// watchedBrokers is how many brokers are asked to announce changes. A frozen one cannot announce its own fencing.
	watchedBrokers = 2
	// fencedTimeout replaces BrokerTimeout for a broker that has just been fenced or demoted. One that is running still responds.
	fencedTimeout = 250 * time.Millisecond
)

// roster is the newest list of brokers that any of them has sent. Unlike a snapshot, it does not wait for a load in progress.
type roster struct {
	live     []string             // addresses, in order
	fenced   map[string]time.Time // when addresses left the list
	demoted  map[string]time.Time // when live addresses last lost a leadership
	replaced chan struct{}
}

func (r *roster) justFenced(address string) bool {
	at, fenced := r.fenced[address]
	return fenced && time.Since(at) < metadataMaxAge
}

// rosterOrigin identifies the response from which the roster was taken.
type rosterOrigin struct {
	cluster, address string
	index            uint64
}

// noteDemotions records the brokers that a response replaces as leaders. A frozen one stays unfenced for its session
// timeout if one of its partitions has no successor. Their successors are dialed without a delay.
func (m *metadataCache) noteDemotions(known *snapshot, response *wire.Metadata) {
	demoted := map[string]time.Time{}
	for _, topic := range response.Topics {
		before := known.topicByID(topic.ID)
		for n := 0; before != nil && n < min(len(before.Leaders), len(topic.Leaders)); n++ {
			if id := before.Leaders[n]; id != topic.Leaders[n] && known.brokers[id] != "" {
				demoted[known.brokers[id]] = time.Now()
			}
			if id := topic.Leaders[n]; id != before.Leaders[n] { // a quick restart may not have shown in the roster
				m.gates.reset(known.brokers[id])
			}
		}
	}
	if len(demoted) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.roster.Load()
	for _, address := range old.live {
		if demoted[address].IsZero() {
			demoted[address] = old.demoted[address]
		}
	}
	m.roster.Store(&roster{live: old.live, fenced: old.fenced, demoted: demoted, replaced: make(chan struct{})})
	close(old.replaced)
}

// updateRoster reports whether a response from source has changed the roster. asked is the origin before the request.
func (m *metadataCache) updateRoster(response *wire.Metadata, source string, asked *rosterOrigin) bool {
	var live []string
	for _, b := range response.Brokers {
		if b.Address != "" {
			live = append(live, b.Address)
		}
	}
	slices.Sort(live)
	m.mu.Lock()
	defer m.mu.Unlock()
	origin := m.origin.Load()
	// A broker falls behind its own earlier response only after a restore. An unlisted address may be a load balancer.
	sameBroker := origin == asked && source == origin.address && slices.Contains(live, source)
	if response.ClusterID == origin.cluster && response.Index < origin.index && !sameBroker {
		return false
	}
	if response.ClusterID != origin.cluster || response.Index != origin.index || slices.Contains(live, source) {
		m.origin.Store(&rosterOrigin{response.ClusterID, source, response.Index})
	}
	old := m.roster.Load()
	if slices.Equal(old.live, live) {
		return false
	}
	for _, address := range live {
		if !slices.Contains(old.live, address) {
			m.gates.reset(address)
		}
	}
	next := &roster{live: live, fenced: map[string]time.Time{}, demoted: old.demoted, replaced: make(chan struct{})}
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
	for ok := true; ok; ok = pacing.Sleep(ctx, retryBackoff) == nil {
		r := m.roster.Load()
		var changed <-chan struct{} = m.current.Load().replaced
		if topics := m.oneTopic(); len(r.live) > 1 && len(topics) > 0 {
			changed = m.loadRoster(ctx, r.live[position%len(r.live)], topics)
		}
		select {
		case <-changed:
		case <-r.replaced:
		case <-time.After(untilAligned(time.Now(), metadataMaxAge)):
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
	asked := m.origin.Load()
	c, err := m.conns.get(address)
	if err != nil || c.call(ctx, wire.KindMetadata, &wire.MetadataRequest{Topics: topics}, &response) != nil {
		return nil
	}
	if m.updateRoster(&response, address, asked) {
		m.refreshSoonFrom(address)
	}
	return c.changed
}
