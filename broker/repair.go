package broker

import (
	"context"

	"ringlog/broker/internal/repairer"
	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// AcceptGap gives up the offsets of a partition that no copy has. The leader stores batches without records in their
// place, and the other replicas get those by repair or replication. It needs no high watermark, so it also works below
// min.insync.replicas.
func (b *Broker) AcceptGap(ctx context.Context, topic *Topic, q adminwire.GapRequest) (gaps adminwire.Gaps, err error) {
	log, err := b.node.LeaderLog(topic, q.Partition, LeaderEpochAny)
	if err != nil || b.node.RealEngine == nil {
		return gaps, err
	}
	return b.repair.Damage.AcceptGap(ctx, topic, log, q)
}

// GivenUpLogs counts the corrupt logs that this broker has replaced by empty ones, and keeps open until a leader has
// filled those. The engine counts them as poisoned. It does no I/O.
func (b *Broker) GivenUpLogs() (count int) {
	for _, p := range b.Image().Partitions() {
		if replica, _ := p.Log(b.options.NodeID); replica.Previous != (meta.LogID{}) {
			if log, open := b.engine.Log(engine.LogID(replica.Previous)); open && repairer.IsLoss(log.State().Err) {
				count++
			}
		}
	}
	return count
}

// ReturnedLogs counts the partitions without an eligible replica whose former log is on this broker, as when a replaced
// directory has rejoined. Accepting the loss would use that log, and an unclean election would not. It does no I/O.
func (b *Broker) ReturnedLogs() (count int) {
	unopened := make(map[meta.LogID]bool)
	for _, id := range b.engine.Unknown() {
		unopened[meta.LogID(id)] = true
	}
	if len(unopened) == 0 {
		return 0
	}
	for _, p := range b.Image().Partitions() {
		if replica, _ := p.Log(b.options.NodeID); len(p.ISR)+len(p.ELR) == 0 && unopened[replica.Previous] && replica.PreviousSince == 0 {
			count++
		}
	}
	return count
}
