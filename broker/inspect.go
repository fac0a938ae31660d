package broker

import (
	"ringlog/group/lag"
	"ringlog/meta"
)

// Lag returns how far the groups that this broker coordinates were behind when it last looked.
func (b *Broker) Lag() lag.Snapshot { return b.lag.Snapshot() }

// SelectLag is Lag for some groups; see lag.Monitor.Select.
func (b *Broker) SelectLag(keep func(group string, reads func(topic string) bool) bool) lag.Snapshot {
	return b.lag.Select(keep)
}

// LagTotals returns the total lag of each group that this broker coordinates.
func (b *Broker) LagTotals() []lag.Total { return b.lag.Totals() }

// Queues returns the queues that this broker coordinates, by id, as of the last lag round. They must not be modified.
func (b *Broker) Queues() []*Queue { return *b.queueDescriptions.Load() }

// CoordinatorNode returns the broker that coordinates a group, which may be meta.NoLeader. It returns false if the
// offsets topic does not exist.
func (b *Broker) CoordinatorNode(groupID string) (node int32, ok bool) {
	p, err := b.node.CoordinatorPartition(meta.OffsetsTopic, groupID)
	if err != nil {
		return meta.NoLeader, false
	}
	return p.Leader, true
}
