package repairer

import (
	"context"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/replication/repair"
)

// Probe runs single steps of a DamageWatch on partition 0 of a topic. It is for the cluster tests of package broker, which
// cannot use this package's test files. Nothing else refers to it, so the linker drops it.
type Probe struct {
	*DamageWatch
	Of *node.Topic
}

func (w Probe) log() damagedLog {
	return w.newDamagedLog(partitionName{w.Of.Name, 0}, w.Of, w.Of.LocalLog(0))
}

// assumeCorrupt describes the replicas as if an offset of the local one were quarantined.
func (w Probe) assumeCorrupt(offset int64) (*damagedLog, map[int32]readableLog) {
	x := w.log()
	x.readable.Quarantined = repair.Between(offset, offset+1)
	return &x, w.askReplicas([]damagedLog{x})[0]
}

// RepairProgress is the state of the attempts to patch a log.
type RepairProgress struct {
	Stalled time.Duration
	Running bool
	Tried   repair.Ranges
}

// JudgeIfCorrupt reports whether the log would be replaced, and whether a patch could take uncommitted records.
func (w Probe) JudgeIfCorrupt(offset int64, p RepairProgress) (replace, uncommitted bool) {
	x, logs := w.assumeCorrupt(offset)
	r := &w.repairs
	r.mu.Lock()
	*r.entry(x.log.ID()) = rangeRepair{since: time.Now().Add(-p.Stalled), running: p.Running, tried: p.Tried}
	r.mu.Unlock()
	v, s := w.judge(x, logs, nil)
	return v.replace, s.Uncommitted
}

// FetchIfCorrupt fetches the patch for a defect of one offset, and adds to rejected.
func (w Probe) FetchIfCorrupt(defect engine.Defect, rejected map[int32]repair.Ranges) error {
	x, logs := w.assumeCorrupt(defect.From)
	s := w.situationOf(x, logs)
	s.Uncommitted = true
	f := rangeFetcher{watch: w.DamageWatch, damaged: x, situation: s, plan: s.Plan(), rejected: rejected}
	_, err := f.fetchGuarded(w.Closing, defect, defect.From)
	return err
}

// ServeRange returns the response to another replica's request for one offset.
func (w Probe) ServeRange(ctx context.Context, offset int64, epoch int32) (engine.PatchBatches, error) {
	return decodeRange(w.serveRange(ctx, rangeQuery{readableQuery{Topic: w.Of.ID}, engine.OffsetRange{From: offset, To: offset + 1}, epoch}))
}

// DecidedBefore returns the decisions that the next acceptance would keep.
func (w Probe) DecidedBefore() []repair.Decision {
	return w.decidedBefore(&damagedLog{topic: w.Of, log: w.Of.LocalLog(0)})
}

// Conform compares the log with its gaps, and returns the offsets that need no further check.
func (w Probe) Conform() (repair.Ranges, error) {
	var check gapCheck
	err := w.conform(new(w.log()), &check)
	return check.agreed, err
}

// AnnounceGap delivers a leader's request before a gap, and reports whether the log may then take the gap as a patch.
func (w Probe) AnnounceGap(lost repair.Ranges, leader repair.Suspicion) (bool, error) {
	_, err := w.serveTrimmed(w.Closing, trimmedRanges{readableQuery{Topic: w.Of.ID}, lost, leader})
	return len(w.repairs.of(w.Of.LocalLog(0).ID()).announced) > 0, err
}

// BeginAcceptance makes the broker act as if AcceptGap were running.
func (w Probe) BeginAcceptance() (end func()) {
	id := w.Of.LocalLog(0).ID()
	w.accepting.Store(id, nil)
	return func() { w.accepting.Delete(id) }
}

// PlanIfCorrupt returns the plan that the broker would make if an offset of partition 0 were corrupt.
func (w Probe) PlanIfCorrupt(offset int64) repair.Plan {
	s := w.situationOf(w.assumeCorrupt(offset))
	return s.Plan()
}

// PlanIfSuspect is PlanIfCorrupt for a suspect log that has stalled, and whose other replicas cannot take over.
func (w Probe) PlanIfSuspect(offset int64) repair.Plan {
	x := w.log()
	x.readable.Quarantined, x.readable.Suspicion = repair.Between(offset, offset+1), repair.SuspectUnreadable
	logs := w.askReplicas([]damagedLog{x})[0]
	for id, log := range logs {
		log.GivenUp = true
		logs[id] = log
	}
	w.repairs.announce(x.log.ID(), x.readable.Quarantined) // skips the first 10 s
	_, s := w.judge(&x, logs, nil)
	return s.Plan()
}

// Suspicion returns that of the broker's log of partition 0.
func (w Probe) Suspicion() repair.Suspicion {
	return w.readableIn(&w.Of.Partitions[0], w.Of.LocalLog(0)).Suspicion
}

// ForgetGapChecks makes every log count as unchecked, as at startup.
func (w Probe) ForgetGapChecks() { w.gapChecks.Store(nil) }
