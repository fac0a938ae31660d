package client

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	wire "ringlog/internal/nativewire"
)

const (
	// reloadTopicsMax is how many topics a refresh loads without first asking which of them have changed.
	reloadTopicsMax = 64
	// requestTopicsMax keeps a Metadata request with the longest names below wire.ControlBytesMax.
	requestTopicsMax = 4000
)

// inTurn runs load while no other one does. An empty address stands for the source of the current snapshot.
func (m *metadataCache) inTurn(ctx context.Context, address string, load brokerCall) error {
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
		return withFallback(ctx, cmp.Or(address, m.source()), load, m.searchNewer, m.searchResponsive(m.conns))
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// loadTopic updates the brokers, and one topic if it is tracked.
func (m *metadataCache) loadTopic(ctx context.Context, name string) error {
	return m.inTurn(ctx, "", func(ctx context.Context, address string) error {
		_, err := m.load(ctx, address, m.selectTopics(&wire.TopicList{Names: []string{name}}))
		return err
	})
}

// refreshFrom updates the brokers and all tracked topics, and finds those that match a pattern.
func (m *metadataCache) refreshFrom(ctx context.Context, address string) error {
	return m.inTurn(ctx, address, m.refresh)
}

// refresh REQUIRES the turn.
func (m *metadataCache) refresh(ctx context.Context, address string) error {
	if time.Since(m.reloaded) >= metadataMaxAge { // changes of ACLs and of broker defaults are not listed
		m.since = 0
	}
	m.mu.Lock()
	hasPatterns, many := len(m.patterns) > 0, len(m.tracked) > reloadTopicsMax
	m.mu.Unlock()
	list := wire.TopicList{Complete: 1}
	if hasPatterns || many && m.since > 0 {
		if err := m.conns.call(ctx, address, wire.KindListTopics, &wire.ListTopics{Since: m.since}, &list); err != nil {
			return err
		}
	}
	index, err := m.load(ctx, address, m.selectTopics(&list))
	switch {
	case err != nil:
		return err
	case list.Complete != 0 && hasPatterns:
		m.since, m.reloaded = list.Index, time.Now()
	case list.Complete != 0:
		m.since, m.reloaded = index, time.Now()
	case m.since > 0: // load resets it for another cluster
		m.since = max(m.since, list.Index)
	}
	return nil
}

// selectTopics tracks the listed topics that match a pattern, and returns the tracked ones that have to be loaded.
func (m *metadataCache) selectTopics(list *wire.TopicList) (names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range list.Names {
		if i, tracked := m.tracked[name]; tracked || m.matchesPattern(name) {
			m.tracked[name], names = i, append(names, name)
		}
	}
	if list.Complete != 0 {
		return slices.Collect(maps.Keys(m.tracked))
	}
	return names
}

// load publishes a snapshot in which the named topics are at least as recent as index. REQUIRES: the turn.
func (m *metadataCache) load(ctx context.Context, address string, names []string) (index uint64, err error) {
	for first := true; first || len(names) > 0; first = false {
		request := &wire.MetadataRequest{Topics: names[:min(len(names), requestTopicsMax)]}
		names = names[len(request.Topics):]
		var response wire.Metadata
		asked := m.origin.Load()
		if err := m.conns.call(ctx, address, wire.KindMetadata, request, &response); err != nil {
			return 0, err
		}
		m.updateRoster(&response, address, asked)
		old := m.current.Load()
		indexMin := min(old.index, m.origin.Load().index) // a restore lowers the latter
		outdated := response.ClusterID == old.cluster && response.Index < indexMin
		m.trackOutdated(outdated)
		if outdated || slices.ContainsFunc(response.Topics, func(t wire.Topic) bool { return t.Code.Retriable() }) {
			return 0, fmt.Errorf("%w: %s has outdated metadata", ErrUnavailable, address)
		}
		if old.cluster != "" && response.ClusterID != old.cluster || response.Index < old.index {
			m.since = 0
			m.invalidate()
		}
		if first {
			index = response.Index
		}
		m.noteDemotions(old, &response)
		m.current.Store(old.next(&response, address))
		close(old.replaced)
		m.noteLoaded(request.Topics)
	}
	return index, nil
}

// addPattern loads the topics that match, and tracks later ones until removePattern. It may be repeated.
func (m *metadataCache) addPattern(ctx context.Context, pattern *topicPattern) error {
	return m.inTurn(ctx, "", func(ctx context.Context, address string) error {
		m.mu.Lock()
		if !slices.Contains(m.patterns, pattern) {
			m.patterns = append(m.patterns, pattern)
		}
		m.mu.Unlock()
		m.since = 0
		return m.refresh(ctx, address)
	})
}
