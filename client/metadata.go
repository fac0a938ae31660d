package client

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	wire "ringlog/internal/nativewire"
)

const (
	// metadataMaxAge covers a broker that is cut off from its cluster and so pushes no changes.
	metadataMaxAge  = 10 * time.Second
	metadataTimeout = 3 * time.Second
)

// snapshot is an immutable view of the cluster.
type snapshot struct {
	denied   []string // topics
	cluster  string
	index    uint64
	source   string // the address it came from
	brokers  map[int32]string
	topics   map[string]*wire.Topic
	byID     map[[16]byte]*wire.Topic
	replaced chan struct{} // closed when there is a newer one
}

func newSnapshot(m *wire.Metadata, source string) *snapshot {
	s := &snapshot{
		cluster: m.ClusterID, index: m.Index, source: source, replaced: make(chan struct{}),
		brokers: map[int32]string{}, topics: map[string]*wire.Topic{}, byID: map[[16]byte]*wire.Topic{},
	}
	for _, b := range m.Brokers {
		if b.Address != "" {
			s.brokers[b.ID] = b.Address
		}
	}
	for i := range m.Topics {
		if t := &m.Topics[i]; t.Code == 0 && len(t.Leaders) > 0 {
			s.topics[t.Name], s.byID[t.ID] = t, t
		} else if t.Code == wire.CodeDenied {
			s.denied = append(s.denied, t.Name)
		}
	}
	return s
}

// leader returns the address of a partition's leader, or "".
func (s *snapshot) leader(p wire.Partition) string {
	if t := s.byID[p.Topic]; t != nil && uint(p.Number) < uint(len(t.Leaders)) {
		return s.brokers[t.Leaders[p.Number]]
	}
	return ""
}

// metadataCache keeps a snapshot of the topics in use up to date.
type metadataCache struct {
	conns   *pool
	seeds   []string
	current atomic.Pointer[snapshot]
	stale   signal
	pushed  chan string   // address of a broker that announced a change
	turn    chan struct{} // held during a refresh, so that snapshots never lose a tracked topic

	mu      sync.Mutex
	tracked map[string]bool
}

func (m *metadataCache) init(conns *pool, seeds []string) {
	m.conns, m.seeds, m.tracked = conns, seeds, map[string]bool{}
	m.stale, m.pushed, m.turn = newSignal(), make(chan string, 1), make(chan struct{}, 1)
	m.current.Store(newSnapshot(&wire.Metadata{}, ""))
}

func (m *metadataCache) source() string { return m.current.Load().source }

// invalidate requests a refresh in the background.
func (m *metadataCache) invalidate() { m.stale.notify() }

func (m *metadataCache) track(topic string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tracked[topic] = true
}

func (m *metadataCache) onPush(f *frame) {
	if f == nil {
		m.invalidate()
		return
	}
	select {
	case m.pushed <- f.conn.address:
	default:
	}
	f.release()
}

// run refreshes from the broker that announced a change, and otherwise from each broker in turn.
func (m *metadataCache) run(ctx context.Context) {
	for next := 0; ; next++ {
		addresses := append(slices.Sorted(maps.Values(m.current.Load().brokers)), m.seeds...)
		address := addresses[next%len(addresses)]
		select {
		case address = <-m.pushed:
		case <-m.stale:
		case <-time.After(metadataMaxAge):
		case <-ctx.Done():
			return
		}
		attempt, cancel := context.WithTimeout(ctx, metadataTimeout)
		if m.refreshFrom(attempt, address) != nil {
			m.invalidate()
		}
		cancel()
		pause(ctx, retryBackoff)
	}
}

func (m *metadataCache) refreshFrom(ctx context.Context, address string) error {
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	m.mu.Lock()
	request := &wire.MetadataRequest{Topics: slices.Collect(maps.Keys(m.tracked))}
	m.mu.Unlock()
	var response wire.Metadata
	if err := m.conns.call(ctx, address, wire.KindMetadata, request, &response); err != nil {
		return err
	}
	old := m.current.Load()
	if response.ClusterID == old.cluster && response.Index < old.index ||
		slices.ContainsFunc(response.Topics, func(t wire.Topic) bool { return t.Code.Retriable() }) {
		return fmt.Errorf("%w: %s has outdated metadata", ErrUnavailable, address)
	}
	m.current.Store(newSnapshot(&response, address))
	close(old.replaced)
	return nil
}
