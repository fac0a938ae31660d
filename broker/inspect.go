package broker

import (
	"ringlog/engine"
	"ringlog/lag"
	"ringlog/meta"
)

// SelectLag is Lag for some groups; see lag.Monitor.Select.
func (b *Broker) SelectLag(keep func(group string, reads func(topic string) bool) bool) lag.Snapshot {
	w := &b.lag
	w.mu.Lock()
	defer w.mu.Unlock()
	snapshot := w.monitor.Select(keep)
	snapshot.LeftOut = w.leftOut
	return snapshot
}

// LagTotals returns the total lag of each group that this broker coordinates.
func (b *Broker) LagTotals() []lag.Total {
	b.lag.mu.Lock()
	defer b.lag.mu.Unlock()
	return b.lag.monitor.Totals()
}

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
