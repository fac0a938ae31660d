package client

// Which topics are refreshed. A name is tracked while a lookup, a consumer or a worker holds it, whether or not the topic
// exists. Otherwise it is tracked only while the topic exists, and only if it was used by name or a pattern matches it.
// The table of topics has no untracked ones, because they would become outdated.

import (
	"slices"
	"sync"

	wire "ringlog/internal/nativewire"
)

// interest is why a name is tracked. The zero value leaves that to the patterns.
type interest struct {
	holders int
	used    bool // by name, since the topic was last missing
	// unloaded keeps a name until its first load, so that calls with short deadlines get the topic from a later refresh.
	unloaded bool
}

// hold tracks names until release, which may be repeated.
func (m *metadataCache) hold(names ...string) (release func()) {
	m.changeInterest(names, func(i *interest, known bool) {
		i.holders++
		i.used, i.unloaded = i.used || known, !known
	})
	return sync.OnceFunc(func() {
		m.changeInterest(names, func(i *interest, known bool) {
			i.holders--
			i.used = i.used || known
		})
	})
}

// noteLoaded follows a load, during which topics may have been deleted or released.
func (m *metadataCache) noteLoaded(names []string) {
	m.changeInterest(names, func(i *interest, known bool) {
		i.used, i.unloaded = i.used || i.unloaded && known, false
	})
}

func (m *metadataCache) changeInterest(names []string, change func(i *interest, known bool)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range names {
		i := m.tracked[name]
		change(&i, m.current.Load().topic(name) != nil)
		m.setInterest(name, i)
	}
}

// use returns a topic and tracks it for as long as it exists. It returns nil if the topic is not known.
func (m *metadataCache) use(name string) *wire.Topic {
	m.mu.Lock()
	defer m.mu.Unlock()
	topic := m.current.Load().topic(name)
	if topic != nil {
		m.tracked[topic.Name] = interest{holders: m.tracked[name].holders, used: true}
	}
	return topic
}

// setInterest tracks a name, or forgets it if nothing needs it. A denied topic may exist. REQUIRES: m.mu.
func (m *metadataCache) setInterest(name string, i interest) {
	view := m.current.Load()
	exists := view.topic(name) != nil || view.isDenied(name)
	i.used = i.used && exists
	if i.holders > 0 || i.used || i.unloaded || exists && m.matchesPattern(name) {
		m.tracked[name] = i
		return
	}
	delete(m.tracked, name)
	view.remove(name)
}

// matchesPattern REQUIRES m.mu.
func (m *metadataCache) matchesPattern(name string) bool {
	return slices.ContainsFunc(m.patterns, func(p *topicPattern) bool { return p.matches(name) })
}

// removePattern also forgets the topics that only this pattern selected. It accepts nil.
func (m *metadataCache) removePattern(pattern *topicPattern) {
	if pattern == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.patterns = slices.DeleteFunc(m.patterns, func(p *topicPattern) bool { return p == pattern })
	for name, i := range m.tracked {
		if pattern.matches(name) {
			m.setInterest(name, i)
		}
	}
}
