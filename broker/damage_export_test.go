package broker

import (
	"context"
	"time"

	"ringlog/engine"
	"ringlog/internal/repair"
)

// The methods in this file act on partition 0.

var (
	ErrNotMatched  = errNotMatched
	ErrStoreAbsent = errStoreAbsent
)

// assumeCorrupt describes the replicas as if an offset of the local one were quarantined.
func (b *Broker) assumeCorrupt(topic *Topic, offset int64) (*damagedLog, map[int32]readableLog) {
	x := b.damage.newDamagedLog(PartitionName{topic.Name, 0}, topic, topic.localLog(0))
	x.readable.Quarantined = repair.Between(offset, offset+1)
	return &x, b.damage.askReplicas([]damagedLog{x})[0]
}

// RepairProgress is the state of the attempts to patch a log.
type RepairProgress struct {
	Stalled time.Duration
	Running bool
	Tried   repair.Ranges
}

// JudgeIfCorrupt reports whether the log would be replaced, and whether a patch could take uncommitted records.
func (b *Broker) JudgeIfCorrupt(topic *Topic, offset int64, p RepairProgress) (replace, uncommitted bool) {
	x, logs := b.assumeCorrupt(topic, offset)
	r := &b.damage.repairs
	r.mu.Lock()
	*r.entry(x.log.ID()) = rangeRepair{since: time.Now().Add(-p.Stalled), running: p.Running, tried: p.Tried}
	r.mu.Unlock()
	v, s := b.damage.judge(x, logs, nil)
	return v.replace, s.Uncommitted
}

// FetchIfCorrupt fetches the patch for a defect of one offset, and adds to rejected.
func (b *Broker) FetchIfCorrupt(topic *Topic, defect engine.Defect, rejected map[int32]repair.Ranges) error {
	x, logs := b.assumeCorrupt(topic, defect.From)
	s := b.damage.situationOf(x, logs)
	s.Uncommitted = true
	f := rangeFetcher{watch: &b.damage, damaged: x, situation: s, plan: s.Plan(), rejected: rejected}
	_, err := f.fetchGuarded(b.closing, defect, defect.From)
	return err
}

// ServeRange returns the response to another replica's request for one offset.
func (b *Broker) ServeRange(ctx context.Context, topic *Topic, offset int64, epoch int32) (engine.PatchBatches, error) {
	return decodeRange(b.damage.serveRange(ctx, rangeQuery{readableQuery{Topic: topic.ID}, engine.OffsetRange{From: offset, To: offset + 1}, epoch}))
}

// DecidedBefore returns the decisions that the next acceptance would keep.
func (b *Broker) DecidedBefore(topic *Topic) []repair.Decision {
	return b.damage.decidedBefore(&damagedLog{topic: topic, log: topic.localLog(0)})
}

// Conform compares the log with its gaps, and returns the offsets that need no further check.
func (b *Broker) Conform(topic *Topic) (repair.Ranges, error) {
	var check gapCheck
	x := b.damage.newDamagedLog(PartitionName{topic.Name, 0}, topic, topic.localLog(0))
	err := b.damage.conform(&x, &check)
	return check.agreed, err
}

// AnnounceGap delivers a leader's request before a gap, and reports whether the log may then take the gap as a patch.
func (b *Broker) AnnounceGap(topic *Topic, lost repair.Ranges, leader repair.Suspicion) (bool, error) {
	_, err := b.damage.serveTrimmed(b.closing, trimmedRanges{readableQuery{Topic: topic.ID}, lost, leader})
	return len(b.damage.repairs.of(topic.localLog(0).ID()).announced) > 0, err
}

// BeginAcceptance makes the broker act as if AcceptGap were running.
func (b *Broker) BeginAcceptance(topic *Topic) (end func()) {
	id := topic.localLog(0).ID()
	b.damage.accepting.Store(id, nil)
	return func() { b.damage.accepting.Delete(id) }
}
