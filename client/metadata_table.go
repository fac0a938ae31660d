package client

import (
	"reflect"
	"sync"

	wire "ringlog/internal/nativewire"
)

// topicTable holds the metadata of the topics in use. It is changed in place, so that adding a topic takes
// constant time. Its entries are immutable.
type topicTable struct {
	mu     sync.RWMutex
	byName map[string]*wire.Topic
	byID   map[[16]byte]*wire.Topic
	denied map[string]bool
}

func newTopicTable() *topicTable {
	return &topicTable{byName: map[string]*wire.Topic{}, byID: map[[16]byte]*wire.Topic{}, denied: map[string]bool{}}
}

// topic returns nil if the topic is not known.
func (t *topicTable) topic(name string) *wire.Topic {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byName[name]
}

// topicByID returns nil if the topic is not known.
func (t *topicTable) topicByID(id [16]byte) *wire.Topic {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byID[id]
}

func (t *topicTable) isDenied(name string) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.denied[name]
}

// whyMissing returns the error for a topic that is not in the table.
func (t *topicTable) whyMissing(name string) error {
	if t.isDenied(name) {
		return ErrDenied
	}
	return ErrUnknownTopic
}

// matching returns the names that match, in any order.
func (t *topicTable) matching(pattern *topicPattern) (names []string) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for name := range t.byName {
		if pattern.matches(name) {
			names = append(names, name)
		}
	}
	return names
}

// remove forgets a topic that is no longer in use.
func (t *topicTable) remove(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.byName[name]; old != nil {
		delete(t.byID, old.ID)
	}
	delete(t.byName, name)
	delete(t.denied, name)
}

// update stores the topics of a response and reports whether a known one was changed or removed.
func (t *topicTable) update(topics []wire.Topic) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range topics {
		topic := &topics[i]
		if old := t.byName[topic.Name]; old != nil {
			if reflect.DeepEqual(old, topic) {
				continue
			}
			changed = true
			delete(t.byName, old.Name)
			delete(t.byID, old.ID)
		}
		delete(t.denied, topic.Name)
		if topic.Code == wire.CodeDenied {
			t.denied[topic.Name] = true
		} else if topic.Code == 0 && len(topic.Leaders) > 0 {
			topic = new(*topic) // does not keep the whole response in memory
			t.byName[topic.Name], t.byID[topic.ID] = topic, topic
		}
	}
	return changed
}
