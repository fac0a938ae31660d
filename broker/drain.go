package broker

import (
	"context"
	"slices"
	"sync"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/cluster/rpc"
	"ringlog/meta"
)

// drainMax bounds how long a broker that dies while it drains stays listed.
const drainMax = 10 * time.Second

// drainNotice says that the sender's process begins or ends draining.
type drainNotice struct {
	Epoch    int64
	Draining bool
}

// drains are the brokers that still answer clients after handing over their partitions. They are not in the
// metadata, so that releases without draining can share the cluster.
type drains struct {
	mu     sync.Mutex
	byNode map[int32]drain
}

type drain struct {
	epoch int64
	until time.Time
}

// Draining reports whether a fenced broker still answers clients, and so must stay in their list of brokers.
func (b *Broker) Draining(other *meta.Broker) bool {
	b.drains.mu.Lock()
	defer b.drains.mu.Unlock()
	d := b.drains.byNode[other.ID]
	return d.epoch == other.Epoch && time.Now().Before(d.until)
}

// AnnounceDrain tells the live brokers, this one included, that this broker begins or ends draining.
// It is best effort: a broker that misses the beginning stops listing this one at the handover.
func (b *Broker) AnnounceDrain(ctx context.Context, draining bool) {
	image := b.Image()
	self, registered := image.Broker(b.options.NodeID)
	if !registered || b.options.Cluster == nil {
		return
	}
	notice := drainNotice{Epoch: self.Epoch, Draining: draining}
	b.noteDrain(self.ID, notice)
	others := slices.DeleteFunc(node.Unfenced(image), func(id int32) bool { return id == self.ID })
	b.calls.drain.CallEach(ctx, others, notice)
}

func (b *Broker) serveDrain(ctx context.Context, notice drainNotice) (struct{}, error) {
	if from, remote := rpc.Caller(ctx); remote {
		b.noteDrain(from, notice)
	}
	return struct{}{}, nil
}

func (b *Broker) noteDrain(node int32, notice drainNotice) {
	d := &b.drains
	d.mu.Lock()
	defer d.mu.Unlock()
	if !notice.Draining {
		delete(d.byNode, node)
		return
	}
	if d.byNode == nil {
		d.byNode = make(map[int32]drain)
	}
	d.byNode[node] = drain{notice.Epoch, time.Now().Add(drainMax)}
}

// Coordinates reports whether this broker leads a partition of the group or transaction coordinators in image.
func (b *Broker) Coordinates(image *meta.Image) bool {
	for name := range internalTopicSettings {
		topic, ok := image.Topic(name)
		if ok && slices.ContainsFunc(topic.Partitions, func(p meta.Partition) bool { return p.Leader == b.options.NodeID }) {
			return true
		}
	}
	return false
}
