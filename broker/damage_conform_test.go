package broker

import (
	"context"
	"testing"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/internal/cluster/rpc"
	"ringlog/internal/repair"
	"ringlog/meta"
)

func TestAbortedTransactionIsCheckedAfterStartupAndCompaction(t *testing.T) {
	p := &meta.Partition{GapTransactions: []meta.GapTransaction{{First: 4, Last: 4, Through: 6, Aborted: true}}}
	var w damageWatch
	log := new(engine.Log)
	if !w.mayHaveGivenUp(p, log, readableLog{End: 9}) {
		t.Error("an unchecked log may refill others")
	}
	w.gapChecks.Store(&map[*engine.Log]gapCheck{log: {agreed: repair.Between(4, 6), cleaned: 2}})
	for name, gap := range map[string]meta.Gap{"an unchecked gap": {From: 6, To: 7}, "a later acceptance": {From: 5, To: 6, Acceptance: 1}} {
		changed := &meta.Partition{Gaps: []meta.Gap{gap}, GapTransactions: []meta.GapTransaction{{First: 4, Last: 4, Through: gap.To, Aborted: true}}}
		if !w.mayHaveGivenUp(changed, log, readableLog{End: 9}) {
			t.Errorf("the log may refill others despite %s", name)
		}
	}
	for cleaned, due := range map[int64]bool{2: false, 4: false, 5: true} {
		if got := w.mayHaveGivenUp(p, log, readableLog{End: 9, Cleaned: cleaned}); got != due {
			t.Errorf("compacted below %d: a check is due: %t", cleaned, got)
		}
	}
}

// PlanIfCorrupt returns the plan that the broker would make if an offset of partition 0 were corrupt.
func (b *Broker) PlanIfCorrupt(topic *Topic, offset int64) repair.Plan {
	s := b.damage.situationOf(b.assumeCorrupt(topic, offset))
	return s.Plan()
}

// RequestHandover asks the leader of partition 0 to pass it to this broker, as a preferred election does.
func (b *Broker) RequestHandover(ctx context.Context, topic *Topic) error {
	return b.handOver(ctx, b.Image(), []rpc.HandoverItem{{Topic: topic.ID, LeaderEpoch: topic.Partitions[0].LeaderEpoch, Candidates: []int32{b.NodeID()}}})[0]
}

// PlanIfSuspect is PlanIfCorrupt for a suspect log that has stalled, and whose other replicas cannot take over.
func (b *Broker) PlanIfSuspect(topic *Topic, offset int64) repair.Plan {
	x := b.damage.newDamagedLog(PartitionName{topic.Name, 0}, topic, topic.localLog(0))
	x.readable.Quarantined, x.readable.Suspicion = repair.Between(offset, offset+1), repair.SuspectUnreadable
	logs := b.damage.askReplicas([]damagedLog{x})[0]
	for id, log := range logs {
		log.GivenUp = true
		logs[id] = log
	}
	b.damage.repairs.announce(x.log.ID(), x.readable.Quarantined) // skips the first 10 s
	_, s := b.damage.judge(&x, logs, nil)
	return s.Plan()
}

// SpecOf returns the spec with which the broker would open partition 0 at startup.
func (b *Broker) SpecOf(topic *Topic) engine.LogSpec {
	return b.logSpec(topic.Topic, &topic.Partitions[0], node.LogConfig(&topic.Config))
}

// Suspicion returns that of the broker's log of partition 0.
func (b *Broker) Suspicion(topic *Topic) repair.Suspicion {
	return b.damage.readableIn(&topic.Partitions[0], topic.localLog(0)).Suspicion
}

// ForgetGapChecks makes every log count as unchecked, as at startup.
func (b *Broker) ForgetGapChecks() { b.damage.gapChecks.Store(nil) }

// ReadForUpload reads one batch of partition 0 as an upload to tiered storage does.
func (b *Broker) ReadForUpload(topic *Topic, offset int64) error {
	_, err := b.tiers.Log(topic.localLog(0), topic.ID, 0).Read(b.closing, nil, offset, 1)
	return err
}
