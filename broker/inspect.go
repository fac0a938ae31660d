package broker

import (
	"ringlog/engine"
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

// LocalFrontiers returns the positions of this broker's replica of a partition, or false if it has no open one.
func (t *Topic) LocalFrontiers(partition int32) (engine.Frontiers, bool) {
	if log := t.localLog(partition); log != nil {
		return log.Frontiers(), true
	}
	return engine.Frontiers{}, false
}

// RetainedSince estimates the time from which retention.ms counts for the record at offset, which
// has the given timestamp. Unless the topic counts from timestamps, that is the time of its append:
// between the first and the last batch of its segment, whatever its producer's clock says.
func (t *Topic) RetainedSince(status *engine.LogStatus, offset, timestamp int64) int64 {
	return t.local().RetainedSince(status, offset, timestamp)
}
