package repairer

// The engine quarantines the offsets of a log that it cannot read, and serves the rest. Every damageInterval,
// DamageWatch asks the other replicas of each such log what they can read, and reaches a verdict:
//
//   - Another replica or tiered storage has the offsets: patch them in place (damage_repair.go).
//   - Patching makes no progress and an intact replica can refill the log: let replication replace it (MayReplace).
//   - No copy has them: report the loss, which only an operator can accept (damage_gap.go, damage_trim.go).
//
// Package replication/repair plans the patches. These files supply its inputs and do the I/O.

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/replication/repair"
)

const (
	// damageInterval is how often replicas with quarantined records are compared with the others.
	damageInterval = 500 * time.Millisecond
	// repairedShown is how long a repair is still listed, for a command that waits for it.
	repairedShown = time.Minute
)

// DamageWatch has the last verdicts on the replicas with quarantined records. Only watchDamage replaces them.
type DamageWatch struct {
	localNode
	salvage *Salvager

	verdicts      atomic.Pointer[map[engine.LogID]damageVerdict]
	repairs       rangeRepairs
	earlierAborts earlierAborts
	// givenUp lists the replicas that watchGaps cannot rid of records. Only watchGaps replaces it.
	givenUp atomic.Pointer[[]adminwire.Damage]
	// gapChecks has the last results of watchGaps.
	gapChecks atomic.Pointer[map[*engine.Log]gapCheck]
	// accepting has the engine.LogID of each log for which AcceptGap runs.
	accepting sync.Map
	// handoverAt is when suspect leaders may try to hand over again. Only watchDamage uses it.
	handoverAt time.Time
}

type damageVerdict struct {
	adminwire.Damage
	topic      meta.TopicID
	replace    bool
	patching   bool // its ranges can be repaired, or were
	repairedAt time.Time
	// successors are less suspect than this leader, and can take over now.
	successors []int32
	// moreSuspect are the replicas that would hand the leadership back.
	moreSuspect []int32
}

func (w *DamageWatch) load() map[engine.LogID]damageVerdict {
	if verdicts := w.verdicts.Load(); verdicts != nil {
		return *verdicts
	}
	return nil
}

// MayReplace implements replication.Options.Repairable.
func (w *DamageWatch) MayReplace(log *engine.Log) bool {
	return w.load()[log.ID()].replace
}

// readableQuery names a replica's partition to another broker.
type readableQuery struct {
	Topic     [16]byte // a meta.TopicID, which JSON cannot decode
	Partition int32
}

// damagedLog is a local log with quarantined records.
type damagedLog struct {
	partitionName
	topic    *node.Topic
	log      *engine.Log
	readable readableLog
}

func (w *DamageWatch) newDamagedLog(name partitionName, topic *node.Topic, log *engine.Log) damagedLog {
	return damagedLog{partitionName: name, topic: topic, log: log, readable: w.readableIn(&topic.Partitions[name.Partition], log)}
}

func (x *damagedLog) partition() *meta.Partition { return &x.topic.Partitions[x.Partition] }

func (x *damagedLog) query() readableQuery { return readableQuery{x.topic.ID, x.Partition} }

func readable(log *engine.Log) readableLog {
	f, state, narrowed := log.Frontiers(), log.State(), log.Narrowed()
	return readableLog{Start: f.Start, End: f.Next, Quarantined: log.Quarantined(), Bytes: log.Usage().StoredBytes, Retained: log.LastRetention(),
		Committed: f.HighWatermark, Cleaned: state.Cleaned, MatchedUnder: matchedEpoch(state) + 1, Narrowed: narrowed && log.Narrowed()}
}

func (w *DamageWatch) damagedLogs() (found []damagedLog) {
	if w.RealEngine == nil || w.RealEngine.Metrics().DamagedRanges == 0 {
		return nil
	}
	for topic, p := range w.Partitions() {
		if log := topic.LocalLog(p.ID); log != nil && len(log.Quarantined()) > 0 {
			if x := w.newDamagedLog(partitionName{topic.Name, p.ID}, topic, log); len(x.readable.Quarantined) > 0 {
				found = append(found, x)
			}
		}
	}
	return found
}

func (w *DamageWatch) List() (all []adminwire.Damage) {
	verdicts, listed := w.load(), make(map[partitionName]bool)
	for _, x := range w.damagedLogs() {
		d := describeDamage(x.partitionName, x.readable.Quarantined)
		v, judged := verdicts[x.log.ID()]
		if sameRange := v.From == d.From && v.To == d.To; judged && sameRange && v.State != adminwire.DamageRepaired {
			d = v.Damage
		}
		all, listed[x.partitionName] = append(all, d), true
	}
	for _, v := range verdicts {
		if (v.replace || v.patching) && !listed[partitionName{v.Topic, v.Partition}] {
			all = append(all, v.Damage)
		}
	}
	if givenUp := w.givenUp.Load(); givenUp != nil {
		all = append(all, *givenUp...)
	}
	slices.SortStableFunc(all, func(a, b adminwire.Damage) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

func (w *DamageWatch) watchDamage() {
	defer w.repairs.jobs.Wait()
	wake, ticker := make(chan struct{}, 1), time.NewTicker(damageInterval)
	defer ticker.Stop()
	for {
		w.checkDamage(wake)
		select {
		case <-w.Closing.Done():
			return
		case <-ticker.C:
		case <-wake:
		}
	}
}

// checkDamage replaces the verdicts and starts the repairs that are due.
func (w *DamageWatch) checkDamage(wake chan<- struct{}) {
	damaged, before := w.damagedLogs(), w.load()
	if w.repairs.keep(damaged); len(damaged)+len(before) == 0 {
		return
	}
	verdicts, situations := w.followRepairs(before), make([]repair.Situation, len(damaged))
	for i, logs := range w.askReplicas(damaged) {
		x := &damaged[i]
		var v damageVerdict
		v, situations[i] = w.judge(x, logs, wake)
		if was := before[x.log.ID()]; v.State == adminwire.DamageLost && was.State != v.State {
			w.Logger.Error("records are unreadable on every replica", "topic", x.Topic, "partition", x.Partition, "from", v.From, "to", v.To, "remedy", v.Remedy())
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
func (w *DamageWatch) judge(x *damagedLog, logs map[int32]readableLog, wake chan<- struct{}) (damageVerdict, repair.Situation) {
	state := w.repairs.of(x.log.ID())
	v, s := damageVerdict{topic: x.topic.ID}, w.situationOf(x, logs)
	s.Rejected = lastingRejections(state.rejected, x.partition().Leader, s.Gaps)
	v.Damage, v.replace = judgeDamage(x.partitionName, x.partition(), w.NodeID, withoutRejected(logs, s.Rejected))
	judgeRanges(&v.Damage, s, x.partition().Leader, state.err)
	successors, stalled := successorsOf(x.partition(), s), time.Since(state.since)
	v.moreSuspect = s.MoreSuspect()
	yields := len(successors) > 0 && !v.replace
	if yields {
		if v.Damage = describeDamage(x.partitionName, x.readable.Quarantined); stalled >= replaceAfter {
			v.State, v.Successors = adminwire.DamageWaiting, slices.Clone(successors)
		}
		v.successors = slices.DeleteFunc(successors, func(id int32) bool { return logs[id].GivenUp || !slices.Contains(x.partition().ISR, id) })
	}
	leader := logs[x.partition().Leader]
	if !w.Clustered || x.partition().Leader == w.NodeID {
		leader = x.readable
		leader.Outlook = w.previewGap(x, s, v.Lost, wake)
	}
	judgeGap(&v.Damage, leader)
	v.Unusable = w.unusableCopies(x, s, rangesOf(v.Lost))
	v.Compacted = len(v.Lost) > 0 && x.topic.Config.Compact
	if remote := w.RemoteLog(x.topic, x.Partition); !remote.Empty() && remote.Start < v.TrimTo {
		v.TrimDeletes, v.TrimDeletesRemote = true, true
	}
	s.Uncommitted, s.Rejected = !v.replace && stalled >= uncommittedAfter, nil
	s.Follows = s.Follows || yields // no patch may end its suspicion
	if (v.replace || stalled < replaceAfter) && w.missedAcceptance(x, s) {
		s.Others = nil // a patch is the last resort
	}
	untried := len(s.Plan().Available.Without(state.tried)) > 0 // the log may have stalled only for lack of a source
	patchingStuck := !state.running && !untried && stalled >= replaceAfter
	v.patching, v.replace = v.Pending(), v.replace && patchingStuck
	return v, s
}

// followRepairs returns the verdicts on the logs that have been patched or replaced.
func (w *DamageWatch) followRepairs(before map[engine.LogID]damageVerdict) map[engine.LogID]damageVerdict {
	verdicts := make(map[engine.LogID]damageVerdict)
	for id, v := range before {
		topic, err := w.TopicByID(v.topic)
		if err != nil {
			continue
		}
		log, hosted := topic.Partitions[v.Partition].Log(w.NodeID)
		replaced := engine.LogID(log.ID) != id
		if !hosted || !replaced && !v.patching {
			continue
		}
		if local := topic.LocalLog(v.Partition); !replaced && v.Pending() && (local == nil || len(local.Quarantined()) > 0) {
			continue // damagedLogs also omits a log that was closed before its patch
		}
		if v.replace, v.moreSuspect = replaced, nil; v.State != adminwire.DamageRepaired {
			if v.State, v.Error, v.Successors, v.repairedAt = adminwire.DamageRepairing, "", nil, time.Now(); !replaced || log.Previous == (meta.LogID{}) {
				v.State = adminwire.DamageRepaired
			}
		}
		if time.Since(v.repairedAt) < repairedShown {
			verdicts[id] = v
		}
	}
	return verdicts
}

// askReplicas returns, for each of the logs, the replicas of its partition that responded.
func (w *DamageWatch) askReplicas(damaged []damagedLog) []map[int32]readableLog {
	queries, others := make([]readableQuery, len(damaged)), []int32(nil)
	for i, x := range damaged {
		queries[i] = x.query()
		for _, broker := range x.topic.Partitions[x.Partition].Replicas {
			if broker != w.NodeID && !slices.Contains(others, broker) {
				others = append(others, broker)
			}
		}
	}
	responses, _ := w.calls.readable.CallEach(w.Closing, others, queries)
	all := make([]map[int32]readableLog, len(damaged))
	for i, x := range damaged {
		p := &x.topic.Partitions[x.Partition]
		all[i] = map[int32]readableLog{w.NodeID: x.readable}
		for _, broker := range p.Replicas {
			if len(responses[broker]) == len(damaged) && responses[broker][i] != nil {
				all[i][broker] = *responses[broker][i]
			}
		}
	}
	return all
}

// serveReadable responds with nil for a replica that cannot be judged now.
func (w *DamageWatch) serveReadable(_ context.Context, queries []readableQuery) ([]*readableLog, error) {
	logs := make([]*readableLog, len(queries))
	for i, q := range queries {
		topic, err := w.TopicByID(q.Topic)
		if err != nil || q.Partition < 0 || int(q.Partition) >= len(topic.Logs()) {
			continue
		}
		switch at := &topic.Logs()[q.Partition]; {
		case at.Log != nil && at.Log.State().Err == nil:
			logs[i] = new(w.readableIn(&topic.Partitions[q.Partition], at.Log))
			logs[i].Outlook = w.repairs.outlook(at.Log.ID())
			logs[i].GivenUp = w.mayHaveGivenUp(&topic.Partitions[q.Partition], at.Log, *logs[i])
		case at.Deferred || errors.Is(at.Err, engine.ErrCorrupt) || errors.Is(at.Err, engine.ErrUnknownLog):
			logs[i] = &readableLog{}
		}
	}
	return logs, nil
}

// readableLog says which offsets of a replica can be read. It is zero for a log that is not open or has failed.
type readableLog struct {
	Start, End  int64
	Quarantined []engine.OffsetRange `json:",omitempty"`
	// Bytes is the size of its segments.
	Bytes int64 `json:",omitempty"`
	// Retained has the size before any later compaction or append.
	Retained engine.RetentionOutcome `json:",omitzero"`
	// Deleted is a deletion by a user that a leader of release 0.8.0 served below level 3, which did not record it.
	Deleted meta.Deletion `json:",omitzero"`
	// Committed, Cleaned and Narrowed are those of repair.Copy. MatchedUnder is its matchedEpoch plus one.
	Committed, Cleaned int64 `json:",omitempty"`
	MatchedUnder       int32 `json:",omitempty"`
	Narrowed           bool  `json:",omitempty"`
	// GivenUp says that it has records of a gap and cannot set them aside, or has yet to be checked for those of an
	// aborted transaction.
	GivenUp bool `json:",omitempty"`
	// Suspicion is that of repair.Copy. It needs a gap.
	Suspicion repair.Suspicion `json:",omitempty"`
	// Outlook is set by a leader that has lost offsets.
	Outlook *gapOutlook `json:",omitempty"`
}

// copyUnder describes the replica to a repair under a leader epoch.
func (l readableLog) copyUnder(epoch int32) repair.Copy {
	return repair.Copy{Start: l.Start, End: l.End, Committed: l.Committed, Quarantined: l.Quarantined, Cleaned: l.Cleaned,
		Matched: l.MatchedUnder == epoch+1, Narrowed: l.Narrowed, Suspicion: l.Suspicion}
}

// intactFrom returns the offset from which the log has no quarantined range.
func (l readableLog) intactFrom() int64 {
	if n := len(l.Quarantined); n > 0 {
		return l.Quarantined[n-1].To
	}
	return l.Start
}

// readsBelow reports whether any offset below offset is readable.
func (l readableLog) readsBelow(offset int64) bool {
	first := l.Start
	if len(l.Quarantined) > 0 && l.Quarantined[0].From <= first {
		first = l.Quarantined[0].To
	}
	return first < min(offset, l.End)
}

// endsQuarantine reports whether a deletion up to offset removes quarantined records, and nothing after the last ones.
func (l readableLog) endsQuarantine(offset int64) bool {
	return len(l.Quarantined) > 0 && offset > l.Quarantined[0].From && offset <= l.intactFrom()
}

// describeDamage names the quarantined offsets of a log, which must have some.
func describeDamage(name partitionName, ranges []engine.OffsetRange) adminwire.Damage {
	return adminwire.Damage{Topic: name.Topic, Partition: name.Partition, From: ranges[0].From, To: ranges[len(ranges)-1].To - 1,
		Ranges: len(ranges), State: adminwire.DamageChecking}
}

// judgeDamage decides about the damaged replica on the broker self. logs has the replicas that responded, including that
// one. replace is true only if the replica that would refill it is intact: otherwise its readable records would be
// exchanged for a copy that stops at the other's damage.
func judgeDamage(name partitionName, p *meta.Partition, self int32, logs map[int32]readableLog) (d adminwire.Damage, replace bool) {
	own := logs[self]
	d = describeDamage(name, own.Quarantined)
	d.State, d.TrimTo = adminwire.DamageLost, own.intactFrom()
	for _, broker := range p.Replicas {
		switch log, responded := logs[broker]; {
		case !responded:
			d.Absent = append(d.Absent, broker)
		case log.End <= d.To: // it is behind, or is being refilled
		case len(log.Quarantined) == 0:
			d.State = adminwire.DamageRepairing
			wouldRefill := broker == p.Leader || p.Leader == self && slices.Contains(p.ISR, broker)
			replace = replace || !log.GivenUp && wouldRefill
		default:
			d.TrimTo = min(d.TrimTo, log.intactFrom())
		}
	}
	if d.State == adminwire.DamageRepairing {
		d.TrimTo, d.Absent = 0, nil
		return d, replace && !slices.ContainsFunc(p.Disputes, func(x meta.Dispute) bool { return x.Broker == self })
	}
	if len(d.Absent) > 0 {
		d.State = adminwire.DamageWaiting
	}
	for _, log := range logs {
		d.TrimDeletes = d.TrimDeletes || log.readsBelow(d.TrimTo)
	}
	return d, false
}

// lastingRejections leaves out the leader, except in gaps. Its log can replace a follower's even if its batches do not fit
// there.
func lastingRejections(rejected map[int32]repair.Ranges, leader int32, gaps repair.Ranges) map[int32]repair.Ranges {
	if len(rejected[leader]) > 0 {
		rejected = maps.Clone(rejected)
		rejected[leader] = rejected[leader].Within(gaps)
	}
	return rejected
}

// withoutRejected returns logs in which the offsets for which a replica has supplied other records count as unreadable.
func withoutRejected(logs map[int32]readableLog, rejected map[int32]repair.Ranges) map[int32]readableLog {
	logs = maps.Clone(logs)
	for broker, log := range logs {
		log.Quarantined = rejected[broker].Union(log.Quarantined)
		logs[broker] = log
	}
	return logs
}

// judgeRanges corrects a verdict of judgeDamage, which counts only wholly intact replicas, by what a repair can do.
// failure is that of the last attempt.
func judgeRanges(d *adminwire.Damage, s repair.Situation, leader int32, failure error) {
	s.Uncommitted = true
	plan := s.Plan()
	lost := plan.Missing
	if l, follows := s.Others[leader]; follows && s.Own.Matched { // at the latest the leader's log replaces this one, once it is intact
		lost = lost.Without(l.Readable().Without(s.Rejected[leader]))
	}
	if failure != nil {
		d.Error = failure.Error()
	}
	switch {
	case d.State == adminwire.DamageRepairing:
	case len(lost) == 0:
		*d = adminwire.Damage{Topic: d.Topic, Partition: d.Partition, From: d.From, To: d.To, Ranges: d.Ranges, Error: d.Error, State: adminwire.DamageRepairing}
		if errors.Is(failure, ErrStoreAbsent) {
			d.State, d.StoreAbsent = adminwire.DamageWaiting, true
		}
	case d.State == adminwire.DamageWaiting:
	case len(plan.Unsettled) > 0 || !s.Own.Matched || !s.Own.Narrowed && failure == nil:
		d.State = adminwire.DamageChecking
	case s.Own.Narrowed:
		d.Lost = spansOf(lost)
	}
}
