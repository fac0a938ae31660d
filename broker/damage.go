package broker

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine"
	"ringlog/internal/base/features"
	"ringlog/internal/cluster/rpc"
	"ringlog/internal/repair"
	"ringlog/internal/tier"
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
	localNode
	salvage    *salvager
	controller Controller
	// tier returns nil without tiered storage.
	tier               func() *tier.Tier
	serveHandover      func(context.Context, []rpc.HandoverItem) ([]bool, error)
	unrecordedDeletion func(engine.LogID) meta.Deletion

	verdicts      atomic.Pointer[map[engine.LogID]damageVerdict]
	repairs       rangeRepairs
	earlierAborts earlierAborts
	// givenUp lists the replicas that watchGaps cannot rid of records. Only watchGaps replaces it.
	givenUp atomic.Pointer[[]features.Damage]
	// gapChecks has the last results of watchGaps.
	gapChecks atomic.Pointer[map[*engine.Log]gapCheck]
	// accepting has the engine.LogID of each log for which AcceptGap runs.
	accepting sync.Map
	// handoverAt is when suspect leaders may try to hand over again. Only watchDamage uses it.
	handoverAt time.Time
}

func (w *damageWatch) init(b *Broker) {
	w.localNode, w.salvage, w.controller = b.local, &b.salvage, b.options.Controller
	w.serveHandover, w.unrecordedDeletion = b.serveHandover, b.deletions.unrecordedOf
	w.tier = func() *tier.Tier { return b.tier }
}

type damageVerdict struct {
	features.Damage
	topic      meta.TopicID
	replace    bool
	patching   bool // its ranges can be repaired, or were
	repairedAt time.Time
	// successors are less suspect than this leader, and can take over now.
	successors []int32
	// moreSuspect are the replicas that would hand the leadership back.
	moreSuspect []int32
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

func (w *damageWatch) newDamagedLog(name PartitionName, topic *Topic, log *engine.Log) damagedLog {
	return damagedLog{PartitionName: name, topic: topic, log: log, readable: w.readableIn(&topic.Partitions[name.Partition], log)}
}

func (x *damagedLog) partition() *meta.Partition { return &x.topic.Partitions[x.Partition] }

func (x *damagedLog) query() readableQuery { return readableQuery{x.topic.ID, x.Partition} }

func readable(log *engine.Log) readableLog {
	f, state, narrowed := log.Frontiers(), log.State(), log.Narrowed()
	return readableLog{Start: f.Start, End: f.Next, Quarantined: log.Quarantined(), Bytes: log.Usage().StoredBytes, Retained: log.LastRetention(),
		Committed: f.HighWatermark, Cleaned: state.Cleaned, MatchedUnder: matchedEpoch(state) + 1, Narrowed: narrowed && log.Narrowed()}
}

func (w *damageWatch) damagedLogs() (found []damagedLog) {
	if w.realEngine == nil || w.realEngine.Metrics().DamagedRanges == 0 {
		return nil
	}
	for topic := range w.Topics() {
		for i := range topic.logs {
			if log := topic.logs[i].log; log != nil && len(log.Quarantined()) > 0 {
				if x := w.newDamagedLog(PartitionName{topic.Name, int32(i)}, topic, log); len(x.readable.Quarantined) > 0 {
					found = append(found, x)
				}
			}
		}
	}
	return found
}

// Damage lists this broker's replicas that have corrupt or missing records, or are being or were just repaired. It waits
// for no disk and no peer.
func (b *Broker) Damage() (all []features.Damage) { return b.damage.list() }

func (w *damageWatch) list() (all []features.Damage) {
	verdicts, listed := w.load(), make(map[PartitionName]bool)
	for _, x := range w.damagedLogs() {
		d := describeDamage(x.PartitionName, x.readable.Quarantined)
		if v, ok := verdicts[x.log.ID()]; ok && v.From == d.From && v.To == d.To && v.State != features.DamageRepaired {
			d = v.Damage
		}
		all, listed[x.PartitionName] = append(all, d), true
	}
	for _, v := range verdicts {
		if (v.replace || v.patching) && !listed[PartitionName{v.Topic, v.Partition}] {
			all = append(all, v.Damage)
		}
	}
	if givenUp := w.givenUp.Load(); givenUp != nil {
		all = append(all, *givenUp...)
	}
	slices.SortStableFunc(all, func(a, b features.Damage) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

func (w *damageWatch) watchDamage() {
	defer w.repairs.jobs.Wait()
	wake, ticker := make(chan struct{}, 1), time.NewTicker(damageInterval)
	defer ticker.Stop()
	for {
		w.checkDamage(wake)
		select {
		case <-w.closing.Done():
			return
		case <-ticker.C:
		case <-wake:
		}
	}
}

// checkDamage replaces the verdicts and starts the repairs that are due.
func (w *damageWatch) checkDamage(wake chan<- struct{}) {
	damaged, before := w.damagedLogs(), w.load()
	if w.repairs.keep(damaged); len(damaged)+len(before) == 0 {
		return
	}
	verdicts, situations := w.followRepairs(before), make([]repair.Situation, len(damaged))
	for i, logs := range w.askReplicas(damaged) {
		x := &damaged[i]
		var v damageVerdict
		v, situations[i] = w.judge(x, logs, wake)
		if was := before[x.log.ID()]; v.State == features.DamageLost && was.State != v.State {
			w.log.Error("records are unreadable on every replica", "topic", x.Topic, "partition", x.Partition, "from", v.From, "to", v.To, "remedy", v.Remedy())
		}
		verdicts[x.log.ID()] = v
	}
	w.verdicts.Store(&verdicts)
	for i := range damaged {
		w.startRepair(&damaged[i], situations[i], wake)
	}
	w.handOverSuspects(damaged, verdicts)
}

// judge returns the verdict on a damaged log, and the situation for the next attempt at its repair.
func (w *damageWatch) judge(x *damagedLog, logs map[int32]readableLog, wake chan<- struct{}) (damageVerdict, repair.Situation) {
	state, ranges := w.repairs.of(x.log.ID()), w.repairsRanges()
	v, s := damageVerdict{topic: x.topic.ID}, w.situationOf(x, logs)
	s.Rejected = lastingRejections(state.rejected, x.partition().Leader, s.Gaps)
	v.Damage, v.replace = judgeDamage(x.PartitionName, x.partition(), w.nodeID, withoutRejected(logs, s.Rejected))
	judgeRanges(&v.Damage, s, x.partition().Leader, ranges, state.err)
	successors, stalled := successorsOf(x.partition(), s), time.Since(state.since)
	v.moreSuspect = s.MoreSuspect()
	yields := len(successors) > 0 && !v.replace
	if yields {
		if v.Damage = describeDamage(x.PartitionName, x.readable.Quarantined); stalled >= replaceAfter {
			v.State, v.Successors = features.DamageWaiting, slices.Clone(successors)
		}
		v.successors = slices.DeleteFunc(successors, func(id int32) bool { return logs[id].GivenUp || !slices.Contains(x.partition().ISR, id) })
	}
	leader := logs[x.partition().Leader]
	if w.cluster == nil || x.partition().Leader == w.nodeID {
		leader = x.readable
		leader.Outlook = w.previewGap(x, s, v.Lost, wake)
	}
	judgeGap(&v.Damage, leader)
	v.Unusable = w.unusableCopies(x, s, rangesOf(v.Lost))
	v.Compacted = len(v.Lost) > 0 && x.topic.Config.Compact
	if remote := w.remoteLog(x.topic, x.Partition); !remote.Empty() && remote.Start < v.TrimTo {
		v.TrimDeletes, v.TrimDeletesRemote = true, true
	}
	s.Uncommitted, s.Rejected = !v.replace && stalled >= uncommittedAfter, nil
	s.Follows = s.Follows || yields // no patch may end its suspicion
	if (v.replace || stalled < replaceAfter) && w.missedAcceptance(x, s) {
		s.Others = nil // a patch is the last resort
	}
	untried := len(s.Plan().Available.Without(state.tried)) > 0 // the log may have stalled only for lack of a source
	v.patching, v.replace = v.Pending(), v.replace && (!ranges || !state.running && !untried && stalled >= replaceAfter)
	return v, s
}

// followRepairs returns the verdicts on the logs that have been patched or replaced.
func (w *damageWatch) followRepairs(before map[engine.LogID]damageVerdict) map[engine.LogID]damageVerdict {
	verdicts := make(map[engine.LogID]damageVerdict)
	for id, v := range before {
		topic, err := w.TopicByID(v.topic)
		if err != nil {
			continue
		}
		log, hosted := topic.Partitions[v.Partition].Log(w.nodeID)
		replaced := engine.LogID(log.ID) != id
		if !hosted || !replaced && !v.patching {
			continue
		}
		if local := topic.localLog(v.Partition); !replaced && v.Pending() && (local == nil || len(local.Quarantined()) > 0) {
			continue // damagedLogs also omits a log that was closed before its patch
		}
		if v.replace, v.moreSuspect = replaced, nil; v.State != features.DamageRepaired {
			if v.State, v.Error, v.Successors, v.repairedAt = features.DamageRepairing, "", nil, time.Now(); !replaced || log.Previous == (meta.LogID{}) {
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
func (w *damageWatch) askReplicas(damaged []damagedLog) []map[int32]readableLog {
	queries, others := make([]readableQuery, len(damaged)), []int32(nil)
	for i, x := range damaged {
		queries[i] = x.query()
		for _, broker := range x.topic.Partitions[x.Partition].Replicas {
			if broker != w.nodeID && !slices.Contains(others, broker) {
				others = append(others, broker)
			}
		}
	}
	responses, errs := w.calls.readable.CallEach(w.closing, others, queries)
	all := make([]map[int32]readableLog, len(damaged))
	for i, x := range damaged {
		p := &x.topic.Partitions[x.Partition]
		all[i] = map[int32]readableLog{w.nodeID: x.readable}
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
func (w *damageWatch) serveReadable(_ context.Context, queries []readableQuery) ([]*readableLog, error) {
	logs := make([]*readableLog, len(queries))
	for i, q := range queries {
		topic, err := w.TopicByID(q.Topic)
		if err != nil || q.Partition < 0 || int(q.Partition) >= len(topic.logs) {
			continue
		}
		switch at := &topic.logs[q.Partition]; {
		case at.log != nil && at.log.State().Err == nil:
			logs[i] = new(w.readableIn(&topic.Partitions[q.Partition], at.log))
			logs[i].Deleted = w.unrecordedDeletion(at.log.ID())
			logs[i].Outlook = w.repairs.outlook(at.log.ID())
			logs[i].GivenUp = w.mayHaveGivenUp(&topic.Partitions[q.Partition], at.log, *logs[i])
		case at.deferred || errors.Is(at.err, engine.ErrCorrupt) || errors.Is(at.err, engine.ErrUnknownLog):
			logs[i] = &readableLog{}
		}
	}
	return logs, nil
}
