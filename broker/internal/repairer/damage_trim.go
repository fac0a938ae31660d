package repairer

// DeleteRecords can end corruption by moving the log start offset past it (ringlog topic trim). That also deletes intact
// records, and offsets that a follower may still be able to read. Both are copied to the salvage store first.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/replication/repair"
	"ringlog/replication/salvage"
)

// trimmedRanges asks a replica to set aside what it has of offsets that its leader cannot read and is about to trim.
type trimmedRanges struct {
	readableQuery
	Ranges []engine.OffsetRange
	// Suspicion is the leader's, if it accepts a gap. It needs an earlier gap.
	Suspicion repair.Suspicion `json:",omitempty"`
}

// RepairTrim is a deletion that gives up quarantined records, of the leader or of the replica that it makes intact.
type RepairTrim struct {
	offset int64
	logs   map[int32]readableLog
}

// PlanRepairTrim returns nil for an ordinary deletion: one that ends after the leader's last quarantined range, or in
// no replica's.
func (w *DamageWatch) PlanRepairTrim(topic *node.Topic, partition int32, log *engine.Log, offset int64) *RepairTrim {
	local := readable(log)
	if offset <= local.Start || offset > local.intactFrom() {
		return nil
	}
	logs := w.askReplicas([]damagedLog{{partitionName: partitionName{topic.Name, partition}, topic: topic, log: log, readable: local}})[0]
	if !slices.ContainsFunc(slices.Collect(maps.Values(logs)), func(l readableLog) bool { return l.endsQuarantine(offset) }) {
		return nil
	}
	return &RepairTrim{offset, logs}
}

// SetAsideTrimmed stores the intact records that a RepairTrim deletes: the leader's own, and on each other replica those
// that the leader cannot read. It goes on if the request is canceled, so that a repeated one finds the copies made.
func (w *DamageWatch) SetAsideTrimmed(topic *node.Topic, partition int32, log *engine.Log, trim *RepairTrim) error {
	local := trim.logs[w.NodeID]
	if err := w.setAsideOnOthers(topic, partition, repair.Ranges(local.Quarantined).Within(repair.Between(0, trim.offset)), repair.NotSuspect); err != nil {
		return err
	}
	return w.salvage.setAsideRanges(topic, partition, log.ID(), []engine.OffsetRange{{From: local.Start, To: trim.offset}})
}

// setAsideOnOthers has every other replica set aside what it has of ranges that the leader cannot read.
func (w *DamageWatch) setAsideOnOthers(topic *node.Topic, partition int32, ranges []engine.OffsetRange, own repair.Suspicion) error {
	if len(ranges) == 0 {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(topic.Partitions[partition].Replicas), func(id int32) bool { return id == w.NodeID })
	_, errs := w.calls.trimmed.CallEach(w.Closing, others, trimmedRanges{readableQuery{topic.ID, partition}, ranges, own})
	for _, broker := range others {
		if err := errs[broker]; err != nil {
			return fmt.Errorf("%w: broker %d may have the only copy of records that the leader cannot read, and cannot set them aside (%v); "+
				"start or upgrade it, or reassign the partition", node.ErrLogOffline, broker, err)
		}
	}
	return nil
}

// serveTrimmed also searches a replaced log: its refill stops at the leader's quarantined range.
func (w *DamageWatch) serveTrimmed(_ context.Context, q trimmedRanges) (rpc.Raw, error) {
	topic, err := w.TopicByID(q.Topic)
	if err != nil {
		return nil, err
	}
	p, exists := topic.Partition(q.Partition)
	if !exists {
		return nil, node.ErrUnknownPartition
	}
	replica, _ := p.Log(w.NodeID)
	if log := topic.LocalLog(q.Partition); log == nil || w.readableIn(p, log).Suspicion <= q.Suspicion { // otherwise it is refilled
		w.repairs.announce(engine.LogID(replica.ID), q.Ranges)
	}
	for _, id := range []meta.LogID{replica.ID, replica.Previous} {
		if id != (meta.LogID{}) {
			err = errors.Join(err, w.salvage.setAsideRanges(topic, q.Partition, engine.LogID(id), q.Ranges))
		}
	}
	return nil, err
}

// setAsideRanges makes one entry for each range of which a local log, open or not, has records.
func (s *Salvager) setAsideRanges(topic *node.Topic, partition int32, id engine.LogID, ranges []engine.OffsetRange) error {
	copies, err := s.copiesOf(&suspect{log: meta.LogID(id), moves: s.interruptedMoves})
	if err != nil {
		return err
	}
	for _, c := range copies {
		var open *salvage.OpenLog
		if log, ok := s.Engine.Log(id); ok && log.Disk() == c.disk {
			open = s.openForSalvage(log)
		}
		source, err := salvage.NewSource(c.path, open)
		for _, r := range ranges {
			if err == nil {
				err = s.Store.AddTrimmed(s.Closing, c.disk, salvage.Request{Topic: topic.Name, TopicID: topic.ID, Partition: partition,
					Log: meta.LogID(id), From: r.From}, r.To, source)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
