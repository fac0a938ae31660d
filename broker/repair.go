package broker

import (
	"context"

	"ringlog/broker/internal/repairer"
	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/replication/lostlogs"
	"ringlog/replication/salvage"
)

// Damage lists this broker's replicas that have corrupt or missing records, or are being or were just repaired. It waits
// for no disk and no peer.
func (b *Broker) Damage() (all []adminwire.Damage) { return b.repair.Damage.List() }

// AcceptGap gives up the offsets of a partition that no copy has. The leader stores batches without records in their
// place, and the other replicas get those by repair or replication. It needs no high watermark, so it also works below
// min.insync.replicas.
func (b *Broker) AcceptGap(ctx context.Context, topic *Topic, q adminwire.GapRequest) (gaps adminwire.Gaps, err error) {
	log, err := b.leaderLog(topic, q.Partition, LeaderEpochAny)
	if err != nil || b.node.RealEngine == nil {
		return gaps, err
	}
	return b.repair.Damage.AcceptGap(ctx, topic, log, q)
}

// LostLogs returns the logs of this broker that are missing or corrupt, and that no leader can fill again. It does no I/O.
func (b *Broker) LostLogs() []adminwire.LostLog { return b.repair.Lost.List() }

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
// directory has rejoined. AcceptLoss would use that log, and an unclean election would not. It does no I/O.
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

// AcceptLoss lists the partitions whose last log is missing or corrupt, on any broker, and replaces the logs that the
// request accepts.
func (b *Broker) AcceptLoss(ctx context.Context, r lostlogs.Request) (lostlogs.Response, error) {
	return b.repair.Lost.Accept(ctx, r)
}

// KeptFiles returns the paths of the files in which recovery has left batches to the operator. It does no I/O.
func (b *Broker) KeptFiles() []string { return b.repair.Salvage.Store.KeptFiles() }

// Salvage lists what this broker has set aside, evicted, or failed to set aside. It waits for no disk.
func (b *Broker) Salvage() salvage.Report { return b.repair.Report() }

// ReadSalvage returns about bytesMax of an entry's batches from offset on, and at least one unless the entry ends.
func (b *Broker) ReadSalvage(id string, offset int64, bytesMax int) (salvage.Page, error) {
	return b.repair.Salvage.Store.Read(id, offset, bytesMax)
}

// MarkSalvageReplayed durably notes that an entry's records were written to a topic again. If the caller
// confirms that, the entry is evicted first and without a report.
func (b *Broker) MarkSalvageReplayed(id string, confirm bool) error {
	return b.repair.Salvage.Store.MarkReplayed(id, confirm)
}

// DropSalvage deletes an entry or acknowledges its eviction. Given the id of a salvage.Held log, it deletes that log.
func (b *Broker) DropSalvage(id string) error { return b.repair.Drop(id) }
