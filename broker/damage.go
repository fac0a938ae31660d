package broker

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"ringlog/engine"
	"ringlog/internal/base/features"
	"ringlog/internal/cluster/rpc"
	"ringlog/meta"
)

const (
	// damageInterval is how often replicas with quarantined records are compared with the others.
	damageInterval = 500 * time.Millisecond
	// repairedShown is how long a repair is still listed, for a command that waits for it.
	repairedShown = time.Minute
)

// damageWatch has the last verdicts on the replicas with quarantined records. Only watchDamage replaces them.
type damageWatch struct {
	verdicts atomic.Pointer[map[engine.LogID]damageVerdict]
}

type damageVerdict struct {
	features.Damage
	topic      meta.TopicID
	replace    bool
	repairedAt time.Time
}

func (w *damageWatch) load() map[engine.LogID]damageVerdict {
	if verdicts := w.verdicts.Load(); verdicts != nil {
		return *verdicts
	}
	return nil
}

// mayReplace implements replication.Options.Repairable.
func (w *damageWatch) mayReplace(log *engine.Log) bool {
	return w.load()[log.ID()].replace
}

// readableQuery names a replica's partition to another broker.
type readableQuery struct {
	Topic     [16]byte // a meta.TopicID, which JSON cannot decode
	Partition int32
}

// damagedLog is a local log with quarantined records.
type damagedLog struct {
	PartitionName
	topic    *Topic
	log      *engine.Log
	readable readableLog
}

func readable(log *engine.Log) readableLog {
	f := log.Frontiers()
	return readableLog{Start: f.Start, End: f.Next, Quarantined: log.Quarantined(), Bytes: log.Usage().StoredBytes, Retained: log.LastRetention()}
}

func (b *Broker) damagedLogs() (found []damagedLog) {
	if store, isEngine := b.engine.(*engine.Engine); !isEngine || store.Metrics().DamagedRanges == 0 {
		return nil
	}
	for topic := range b.Topics() {
		for i := range topic.logs {
			if log := topic.logs[i].log; log != nil {
				if r := readable(log); len(r.Quarantined) > 0 {
					found = append(found, damagedLog{PartitionName{topic.Name, int32(i)}, topic, log, r})
				}
			}
		}
	}
	return found
}

// Damage lists this broker's replicas that have corrupt or missing records, or are being or were just repaired. It waits
// for no disk and no peer.
func (b *Broker) Damage() (all []features.Damage) {
	verdicts, listed := b.damage.load(), make(map[PartitionName]bool)
	for _, x := range b.damagedLogs() {
		d := describeDamage(x.PartitionName, x.readable.Quarantined)
		if v, ok := verdicts[x.log.ID()]; ok && v.From == d.From && v.To == d.To {
			d = v.Damage
		}
		all, listed[x.PartitionName] = append(all, d), true
	}
	for _, v := range verdicts {
		if v.replace && !listed[PartitionName{v.Topic, v.Partition}] {
			all = append(all, v.Damage)
		}
	}
	slices.SortFunc(all, func(a, b features.Damage) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

func (b *Broker) watchDamage() {
	for ; b.closing.Err() == nil; sleep(b.closing, damageInterval) {
		damaged, before := b.damagedLogs(), b.damage.load()
		if len(damaged)+len(before) == 0 {
			continue
		}
		verdicts := b.followRepairs(before)
		for i, logs := range b.askReplicas(damaged) {
			x := &damaged[i]
			v := damageVerdict{topic: x.topic.ID}
			v.Damage, v.replace = judgeDamage(x.PartitionName, &x.topic.Partitions[x.Partition], b.options.NodeID, logs)
			if b.readFromTier(x, &v.Damage) {
				continue
			}
			if verdicts[x.log.ID()] = v; v.State == features.DamageLost && before[x.log.ID()].State != v.State {
				b.log.Error("records are unreadable on every replica", "topic", x.Topic, "partition", x.Partition, "from", v.From, "to", v.To, "remedy", v.Remedy())
			}
		}
		b.damage.verdicts.Store(&verdicts)
	}
}

// followRepairs returns the verdicts on the logs that have been replaced.
func (b *Broker) followRepairs(before map[engine.LogID]damageVerdict) map[engine.LogID]damageVerdict {
	image, verdicts := b.Image(), make(map[engine.LogID]damageVerdict)
	for id, v := range before {
		topic, ok := image.TopicByID(v.topic)
		if !ok {
			continue
		}
		log, hosted := topic.Partitions[v.Partition].Log(b.options.NodeID)
		if !hosted || engine.LogID(log.ID) == id {
			continue
		}
		if v.replace = true; v.State != features.DamageRepaired {
			if v.State, v.repairedAt = features.DamageRepairing, time.Now(); log.Previous == (meta.LogID{}) {
				v.State = features.DamageRepaired
			}
		}
		if time.Since(v.repairedAt) < repairedShown {
			verdicts[id] = v
		}
	}
	return verdicts
}

// askReplicas returns, for each of the logs, the replicas of its partition that responded.
func (b *Broker) askReplicas(damaged []damagedLog) []map[int32]readableLog {
	queries, others := make([]readableQuery, len(damaged)), []int32(nil)
	for i, x := range damaged {
		queries[i] = readableQuery{x.topic.ID, x.Partition}
		for _, broker := range x.topic.Partitions[x.Partition].Replicas {
			if broker != b.options.NodeID && !slices.Contains(others, broker) {
				others = append(others, broker)
			}
		}
	}
	responses, errs := b.calls.readable.CallEach(b.closing, others, queries)
	all := make([]map[int32]readableLog, len(damaged))
	for i, x := range damaged {
		p := &x.topic.Partitions[x.Partition]
		all[i] = map[int32]readableLog{b.options.NodeID: x.readable}
		for _, broker := range p.Replicas {
			switch {
			case len(responses[broker]) == len(damaged) && responses[broker][i] != nil:
				all[i][broker] = *responses[broker][i]
			case errors.Is(errs[broker], rpc.ErrUnsupported) && slices.Contains(p.ISR, broker): // an older release leaves the ISR if it is damaged
				all[i][broker] = readableLog{End: math.MaxInt64}
			}
		}
	}
	return all
}

// serveReadable responds with nil for a replica that cannot be judged now.
func (b *Broker) serveReadable(_ context.Context, queries []readableQuery) ([]*readableLog, error) {
	logs := make([]*readableLog, len(queries))
	for i, q := range queries {
		topic, err := b.TopicByID(q.Topic)
		if err != nil || q.Partition < 0 || int(q.Partition) >= len(topic.logs) {
			continue
		}
		switch at := &topic.logs[q.Partition]; {
		case at.log != nil && at.log.State().Err == nil:
			logs[i] = new(readable(at.log))
			logs[i].Deleted = b.deletions.unrecordedOf(at.log.ID())
		case at.deferred || errors.Is(at.err, engine.ErrCorrupt) || errors.Is(at.err, engine.ErrUnknownLog):
			logs[i] = &readableLog{}
		}
	}
	return logs, nil
}

// readFromTier moves the start of the local log past missing records that tiered storage has, and reports whether it did.
func (b *Broker) readFromTier(x *damagedLog, d *features.Damage) bool {
	remote := b.remoteLog(x.topic, x.Partition)
	if remote.Empty() || d.TrimTo == 0 {
		return false
	}
	leads := x.topic.Partitions[x.Partition].Leader == b.options.NodeID
	if leads && d.State == features.DamageLost && remote.End >= d.TrimTo && (!d.TrimDeletes || b.storeHas(remote, x.readable.Start, d.TrimTo)) &&
		b.engine.AdvanceStart(b.closing, x.log.ID(), d.TrimTo) == nil {
		b.log.Warn("unreadable local records are served from tiered storage", "topic", x.Topic, "partition", x.Partition, "from", d.From, "to", d.TrimTo-1)
		return true
	}
	d.TrimDeletesRemote = remote.Start < d.TrimTo
	d.TrimDeletes = d.TrimDeletes || d.TrimDeletesRemote
	return false
}

// storeHas reports whether the offsets [from, to) can be read from the remote store. Followers check that for themselves.
func (b *Broker) storeHas(remote meta.RemoteLog, from, to int64) bool {
	ctx, cancel := context.WithTimeout(b.closing, rpc.TierConfirm.Timeout)
	defer cancel()
	return b.tier != nil && remote.Start <= from && b.tier.Confirm(ctx, remote, from, to) == nil
}
