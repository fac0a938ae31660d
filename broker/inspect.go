package broker

import "ringlog/meta"

// CoordinatedQueues returns the queues that this broker coordinates, by id, as of the last lag round. They must not be modified.
func (b *Broker) CoordinatedQueues() []*Queue { return *b.queueDescriptions.Load() }

// CoordinatorNode returns the broker that coordinates a group, which may be meta.NoLeader. It returns false if the
// offsets topic does not exist.
func (b *Broker) CoordinatorNode(groupID string) (node int32, ok bool) {
	p, err := b.node.CoordinatorPartition(meta.OffsetsTopic, groupID)
	if err != nil {
		return meta.NoLeader, false
	}
	return p.Leader, true
}
