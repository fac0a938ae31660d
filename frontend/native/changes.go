package native

import (
	"context"
	"slices"
	"sync"

	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

const (
	// changesMax bounds the topic changes that are remembered. A client that is further behind gets all topics.
	changesMax = 8192
	// listedTopicBytes is the heap cost of one name in a TopicList response, at most.
	listedTopicBytes = 512
)

// changeLog remembers which topics changed recently, so that a client of many topics reloads only those.
type changeLog struct {
	mu      sync.Mutex
	image   *meta.Image
	topics  []*meta.Topic // of image, in name order
	spare   []*meta.Topic
	base    uint64 // changes has every change after this index
	changes []topicChange
}

type topicChange struct {
	index uint64
	name  string
}

func newChangeLog(image *meta.Image) *changeLog {
	return &changeLog{image: image, base: image.Index, topics: slices.Collect(image.Topics())}
}

// advance moves to image, if it is a later one, and returns the watch filter of what changed.
func (l *changeLog) advance(image *meta.Image) (bits uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if image.Index <= l.image.Index {
		return 0
	}
	if !slices.Equal(l.image.Brokers(), image.Brokers()) {
		bits = everyTopic
	}
	topics := slices.AppendSeq(l.spare[:0], image.Topics())
	for _, name := range differingTopics(l.topics, topics) {
		l.changes, bits = append(l.changes, topicChange{image.Index, name}), bits|topicBit(name)
		before, _ := l.image.Topic(name)
		if after, _ := image.Topic(name); leaderDeposed(before, after) {
			bits = everyTopic // a client may watch this topic only on the silent leader
		}
	}
	l.image, l.topics, l.spare = image, topics, l.topics
	if len(l.changes) > changesMax {
		dropped := len(l.changes) - changesMax/2
		l.base, l.changes = l.changes[dropped-1].index, slices.Clone(l.changes[dropped:])
	}
	return bits
}

// leaderDeposed reports whether a leader has left its ISR. Either topic may be nil.
func leaderDeposed(before, after *meta.Topic) bool {
	if before == nil || after == nil {
		return false
	}
	for n := range min(len(before.Partitions), len(after.Partitions)) {
		if leader := before.Partitions[n].Leader; leader != meta.NoLeader && !slices.Contains(after.Partitions[n].ISR, leader) {
			return true
		}
	}
	return false
}

// differingTopics compares two lists in name order. Images share unchanged entries.
func differingTopics(a, b []*meta.Topic) (names []string) {
	for len(a) > 0 || len(b) > 0 {
		switch {
		case len(a) > 0 && len(b) > 0 && a[0] == b[0]:
			a, b = a[1:], b[1:]
		case len(b) == 0 || len(a) > 0 && a[0].Name < b[0].Name:
			names, a = append(names, a[0].Name), a[1:]
		case len(a) == 0 || b[0].Name < a[0].Name:
			names, b = append(names, b[0].Name), b[1:]
		default:
			names, a, b = append(names, a[0].Name), a[1:], b[1:]
		}
	}
	return names
}

// since lists the topics that changed after index, or all topics if the log does not reach back that far.
func (l *changeLog) since(index uint64) *wire.TopicList {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := &wire.TopicList{Index: l.image.Index}
	if index == 0 || index < l.base {
		list.Complete = 1
		for _, topic := range l.topics {
			list.Names = append(list.Names, topic.Name)
		}
		return list
	}
	for i := len(l.changes) - 1; i >= 0 && l.changes[i].index > index; i-- {
		list.Names = append(list.Names, l.changes[i].name)
	}
	slices.Sort(list.Names)
	list.Names = slices.Compact(list.Names)
	return list
}

func (c *call) listTopics(ctx context.Context, request *wire.ListTopics) (wire.Message, error) {
	c.watch.topics.Store(everyTopic) // before reading the log, so that no change is missed
	w := &c.protocol.watchers
	changes := w.changes.Load()
	w.catchUp(changes, c.broker.Image()) // the list includes a topic whose creation was just acknowledged
	list := changes.since(request.Since)
	list.Names = slices.DeleteFunc(list.Names, func(name string) bool {
		return !c.security.Allows(meta.OpDescribe, meta.ACLTopic, name)
	})
	return list, c.admit(ctx, len(list.Names)*listedTopicBytes)
}
