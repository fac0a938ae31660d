package client

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

const (
	// metadataMaxAge covers a broker that is cut off from its cluster and so pushes no changes.
	metadataMaxAge = 10 * time.Second
	// metadataTimeout bounds the first attempt at a refresh. It doubles while attempts time out, as on a slow link.
	metadataTimeout = 3 * time.Second
)

// snapshot is a view of the cluster. Its topics are shared with later snapshots, so they can be more recent.
type snapshot struct {
	*topicTable
	cluster string
	index   uint64
	// revision rises when the brokers or a known topic change, but not when a topic is added.
	revision uint64
	source   string // the address it came from
	brokers  map[int32]string
	replaced chan struct{} // closed when there is a newer one
}

// next applies a response and returns the snapshot that follows s.
func (s *snapshot) next(m *wire.Metadata, source string) *snapshot {
	next := &snapshot{
		topicTable: s.topicTable, cluster: m.ClusterID, index: m.Index, revision: s.revision, source: source,
		brokers: map[int32]string{}, replaced: make(chan struct{}),
	}
	for _, b := range m.Brokers {
		if b.Address != "" {
			next.brokers[b.ID] = b.Address
		}
	}
	if s.update(m.Topics) || !maps.Equal(s.brokers, next.brokers) {
		next.revision++
	}
	return next
}

// leader returns the address of a partition's leader, or "".
func (s *snapshot) leader(p wire.Partition) string {
	if t := s.topicByID(p.Topic); t != nil && uint(p.Number) < uint(len(t.Leaders)) {
		return s.brokers[t.Leaders[p.Number]]
	}
	return ""
}

// metadataCache keeps a snapshot of the topics in use up to date.
type metadataCache struct {
	conns   *pool
	seeds   []string
	current atomic.Pointer[snapshot]
	roster  atomic.Pointer[roster]       // replaced under mu
	origin  atomic.Pointer[rosterOrigin] // replaced under mu
	gates   dialGates
	stale   signal
	broken  signal        // a connection has failed
	pushed  chan string   // address of a broker that announced a change
	turn    chan struct{} // held while loading, so that responses are applied in order

	// Guarded by turn.
	since         uint64    // every tracked topic is at least as recent as this index; 0 if that is not known
	reloaded      time.Time // when all of them were last loaded
	outdatedSince time.Time // every response since then has had a lower index; zero if the last one did not

	mu       sync.Mutex
	tracked  map[string]interest
	patterns []*topicPattern
}

func (m *metadataCache) init(conns *pool, seeds []string) {
	m.conns, m.seeds, m.tracked = conns, seeds, map[string]interest{}
	m.stale, m.pushed, m.turn = newSignal(), make(chan string, 1), make(chan struct{}, 1)
	m.broken = newSignal()
	m.origin.Store(new(rosterOrigin))
	m.roster.Store(&roster{replaced: make(chan struct{})})
	m.current.Store(&snapshot{topicTable: newTopicTable(), replaced: make(chan struct{})})
}

func (m *metadataCache) source() string { return m.current.Load().source }

// invalidate requests a refresh in the background.
func (m *metadataCache) invalidate() { m.stale.notify() }

func (m *metadataCache) onPush(f *frame) {
	if f == nil {
		m.broken.notify()
		return
	}
	m.refreshSoonFrom(f.conn.address)
	f.conn.changed.notify()
	f.release()
}

func (m *metadataCache) refreshSoonFrom(address string) {
	select {
	case m.pushed <- address:
	default:
	}
}

// run refreshes from the broker that announced a change, and otherwise from each broker in turn. Operations that keep
// failing invalidate the metadata each time, so those refreshes back off while they bring no change.
func (m *metadataCache) run(ctx context.Context) {
	var (
		stall   stallTimer
		delay   backoff
		holdOff time.Duration
		timeout = metadataTimeout
	)
	for next := 0; ; next++ {
		addresses := append(slices.Sorted(maps.Values(m.current.Load().brokers)), m.seeds...)
		waiting := time.Now()
		address := cmp.Or(m.awaitRefresh(ctx, holdOff), addresses[next%len(addresses)])
		if time.Since(waiting) > 2*backoffMax {
			delay = backoff{}
		}
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err := m.refreshFrom(attempt, address)
		cancel()
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			stall, timeout = stallTimer{}, metadataTimeout
		} else {
			m.invalidate()
			if stall.failed(time.Now(), m.conns.config.BrokerTimeout) {
				m.conns.log.warn("cannot get metadata from any broker; still trying", "brokers", strings.Join(m.seeds, ","), "error", err)
			}
		}
		if errors.Is(err, context.DeadlineExceeded) {
			timeout = min(2*timeout, max(m.conns.config.RetryTimeout, metadataTimeout))
		}
		holdOff = delay.next(m.current.Load(), time.Now(), err) - retryBackoff
		pacing.Sleep(ctx, retryBackoff)
	}
}

// awaitRefresh waits for a reason to refresh, and returns the address of the broker that gave it, if one did. It ignores
// invalidate for holdOff.
func (m *metadataCache) awaitRefresh(ctx context.Context, holdOff time.Duration) (address string) {
	var stale signal
	maxAge := metadataMaxAge + rand.N(4*alignmentStep) // otherwise clients that have refreshed together would stay in step
	heldOff, expired := time.After(holdOff), time.After(untilAligned(time.Now(), maxAge))
	for {
		select {
		case <-heldOff:
			stale = m.stale
			continue
		case address = <-m.pushed:
		case <-m.broken:
		case <-stale:
		case <-expired:
		case <-ctx.Done():
		}
		return address
	}
}
