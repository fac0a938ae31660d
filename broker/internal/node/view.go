package node

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine"
	"ringlog/group/coord"
	"ringlog/meta"
)

// view is what requests see: an image that was carried out. It is immutable and
// replaced as a whole.
type view struct {
	image *meta.Image
	// defaults are what holds on topics that set nothing, by image's dynamic configurations.
	defaults *meta.Defaults
	// replaced is closed when a newer view was published.
	replaced chan struct{}
}

// Table finds the Topic that belongs to a meta.Topic of a published view.
// It is keyed by pointer: meta makes a new Topic at each change, so an entry
// never changes either, and a request that read view and table at different
// times cannot mix two states. (A map inside the view would be copied at each change:
// half a millisecond at 10,000 topics.)
type Table struct {
	entries sync.Map // *meta.Topic → *Topic
	view    atomic.Pointer[view]
}

// Publish makes image what requests see.
func (t *Table) Publish(image *meta.Image, defaults *meta.Defaults) {
	old := t.view.Swap(&view{image: image, defaults: defaults, replaced: make(chan struct{})})
	close(old.replaced)
}

func (t *Table) Get(topic *meta.Topic) (*Topic, bool) {
	entry, ok := t.entries.Load(topic)
	if !ok {
		return nil, false
	}
	return entry.(*Topic), true
}

func (t *Table) Put(topic *Topic)         { t.entries.Store(topic.Topic, topic) }
func (t *Table) Remove(topic *meta.Topic) { t.entries.Delete(topic) }

// Image returns the metadata of the view: the cluster as far as this broker has applied it.
func (r *Reader) Image() *meta.Image { return r.table.view.Load().image }

// Defaults returns the settings that hold where a topic sets none, including those set dynamically on this broker.
func (r *Reader) Defaults() *meta.Defaults { return r.table.view.Load().defaults }

// View returns Image and Defaults of the same view.
func (n *Node) View() (*meta.Image, *meta.Defaults) {
	view := n.table.view.Load()
	return view.image, view.defaults
}

// WatchImage returns the current image and a channel that is closed when a newer one replaces it.
func (r *Reader) WatchImage() (*meta.Image, <-chan struct{}) {
	view := r.table.view.Load()
	return view.image, view.replaced
}

// Topic returns the topic of that name, or ErrUnknownTopic. name may be part of a request: it is not kept, and the call
// does not allocate.
func (r *Reader) Topic(name []byte) (*Topic, error) {
	for {
		view := r.table.view.Load()
		found, ok := view.image.TopicOfBytes(name)
		if !ok {
			return nil, ErrUnknownTopic
		}
		if topic, ok := r.table.Get(found); ok {
			return topic, nil
		}
		if r.table.view.Load() == view { // an entry leaves only after its view
			return nil, fmt.Errorf("%w: metadata for %s is not applied yet", ErrNotLeader, name)
		}
	}
}

// TopicByID returns the topic with that id, or ErrUnknownTopicID. The call does not allocate.
func (r *Reader) TopicByID(id meta.TopicID) (*Topic, error) {
	for {
		view := r.table.view.Load()
		found, ok := view.image.TopicByID(id)
		if !ok {
			return nil, ErrUnknownTopicID
		}
		if topic, ok := r.table.Get(found); ok {
			return topic, nil
		}
		if r.table.view.Load() == view {
			return nil, fmt.Errorf("%w: metadata for %s is not applied yet", ErrNotLeader, found.Name)
		}
	}
}

// LeaderEpochAny is the epoch of a client that does not know the leader's epoch.
const LeaderEpochAny int32 = -1

// LeaderLog returns the log of a partition that this broker leads, for a client
// that takes the leader epoch to be epoch.
func (n *Node) LeaderLog(topic *Topic, id, epoch int32) (*engine.Log, error) {
	partition, ok := topic.Partition(id)
	if !ok {
		return nil, ErrUnknownPartition
	}
	if epoch != LeaderEpochAny && epoch != partition.LeaderEpoch {
		if epoch < partition.LeaderEpoch {
			return nil, ErrFencedLeaderEpoch
		}
		return nil, ErrUnknownLeaderEpoch
	}
	if partition.Leader != n.NodeID {
		return nil, ErrNotLeader
	}
	return topic.OnlineLog(id)
}

// Hosts reports whether this broker has a replica of the partition.
func (n *Node) Hosts(p *meta.Partition) bool { return slices.Contains(p.Replicas, n.NodeID) }

// AwaitIndex waits until an image with that index, or a later one, is carried out.
func (n *Node) AwaitIndex(ctx context.Context, index uint64) error {
	return n.Await(ctx, func(image *meta.Image) bool { return image.Index >= index })
}

// Await waits until a published view satisfies done.
func (n *Node) Await(ctx context.Context, done func(*meta.Image) bool) error {
	for {
		view := n.table.view.Load()
		if done(view.image) {
			return nil
		}
		if !Receive(ctx, view.replaced) {
			return context.Cause(ctx)
		}
	}
}

// Topics visits the topics that requests see, in no order.
func (n *Node) Topics() iter.Seq[*Topic] {
	return func(visit func(*Topic) bool) {
		for found := range n.Image().Topics() {
			if topic, ok := n.table.Get(found); ok && !visit(topic) {
				return
			}
		}
	}
}

// Partitions visits the partitions of Topics.
func (n *Node) Partitions() iter.Seq2[*Topic, *meta.Partition] {
	return func(visit func(*Topic, *meta.Partition) bool) {
		for topic := range n.Topics() {
			for i := range topic.Partitions {
				if !visit(topic, &topic.Partitions[i]) {
					return
				}
			}
		}
	}
}

// LogID returns the id of this broker's log of a partition.
func (n *Node) LogID(p *meta.Partition) engine.LogID {
	log, _ := p.Log(n.NodeID)
	return engine.LogID(log.ID)
}

// CoordinatorPartition returns the partition of an internal topic that holds key.
func (n *Node) CoordinatorPartition(name, key string) (*meta.Partition, error) {
	topic, ok := n.Image().Topic(name)
	if !ok {
		return nil, fmt.Errorf("%w: there is no topic %s", coord.ErrNotCoordinator, name)
	}
	return &topic.Partitions[GroupPartition(key, len(topic.Partitions))], nil
}

// GroupPartition is the partition of the offsets topic that a group belongs to, as Kafka has it: Java's hash of
// the id, without its sign. Tools that look into the topic count on it.
func GroupPartition(groupID string, partitions int) int {
	var hash int32
	for _, r := range groupID {
		if r < 0x10000 {
			hash = 31*hash + r
			continue
		}
		r -= 0x10000 // Java hashes the two halves that it makes of this one
		hash = 31*hash + (0xd800 + r>>10)
		hash = 31*hash + (0xdc00 + r&0x3ff)
	}
	if hash == -1<<31 {
		hash = 0
	}
	return int(max(hash, -hash)) % partitions
}

// RemoteLog returns the readable remote part of a partition. Read the local start offset first: the result then covers
// everything that the leader has deleted locally.
func (n *Node) RemoteLog(topic *Topic, partition int32) meta.RemoteLog {
	if !topic.Config.Tier.Enabled {
		return meta.RemoteLog{}
	}
	return n.Image().RemoteLog(topic.ID, partition)
}

// Unfenced lists the brokers that are not fenced, in id order.
func Unfenced(image *meta.Image) (nodes []int32) {
	for _, broker := range image.Brokers() {
		if !broker.Fenced {
			nodes = append(nodes, broker.ID)
		}
	}
	return nodes
}

// AwaitFor is Await with a timeout. It reports whether done was satisfied.
func (n *Node) AwaitFor(ctx context.Context, timeout time.Duration, done func(*meta.Image) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return n.Await(ctx, done) == nil
}

// FindPartition looks a partition up in an image.
func FindPartition(image *meta.Image, name string, partition int32) (*meta.Topic, *meta.Partition, error) {
	topic, ok := image.Topic(name)
	if !ok {
		return nil, nil, ErrUnknownTopic
	}
	p, ok := topic.Partition(partition)
	if !ok {
		return nil, nil, ErrUnknownPartition
	}
	return topic, p, nil
}
