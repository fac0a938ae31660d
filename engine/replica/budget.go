package replica

import (
	"ringlog/engine"
	"ringlog/internal/base/limits"
)

// A partition is charged to its budget from its first Restore or Replay, so the limit also holds while logs load. The
// charge ends with EventClosing, or with Restore(nil) if the log fails to open. A fork is charged once it is adopted.

const (
	// snapshotProducersMax keeps a snapshot's producers within 144 MiB. Every release reads snapshots of up to 256 MiB.
	snapshotProducersMax = limits.PartitionProducersMax
	// forgetStepMax bounds the producers that expire, or are evicted, in one step of an open log.
	forgetStepMax = 16384
)

// ProducerBudget bounds the producers that several partitions remember together. Sizes are numbers of producers in
// one partition. Its methods are called on the logs' shards and must not block.
type ProducerBudget interface {
	// Limit is the largest size that a partition may reach. It is positive and constant.
	Limit() int
	// Resize reports a change of size.
	Resize(from, to int)
	// MayGrow reports whether a partition that has just grown to size may stay that large.
	MayGrow(size int) bool
	// MustShrink reports whether a partition has to evict a producer even if it does not grow.
	MustShrink(size int) bool
	// Evicted reports that producers were forgotten before they expired.
	Evicted(count int)
}

// Sweep implements engine.Replica. It does nothing without a budget.
func (p *Partition) Sweep(nowMillis int64) int {
	before := len(p.producers.slots)
	if p.budget == nil || before+p.charged+len(p.txns.markers) == 0 {
		return 0
	}
	p.producers.expire(nowMillis)
	expired := before - len(p.producers.slots)
	p.evictExcess(forgetStepMax - expired)
	return before - len(p.producers.slots) + p.expireMarkers(nowMillis)
}

// chargeRestored accounts for a table that has replaced the previous one. It keeps as many producers as it could have
// grown to by appends.
func (p *Partition) chargeRestored() {
	if p.recovered != nil {
		p.producers.each(p.recovered)
	}
	if p.budget == nil {
		return
	}
	for p.reportSize(); p.charged > 0 && !p.budget.MayGrow(p.charged); p.reportSize() {
		p.producers.evict()
	}
	p.charge()
}

// sweepOpened shrinks a recovered table. Its expired producers go first, or they would displace other partitions' live ones.
func (p *Partition) sweepOpened(nowMillis int64, opened *engine.Event) {
	if p.budget == nil {
		return
	}
	for range len(p.producers.slots)/forgetStepMax + 1 {
		p.expireProducers(nowMillis, opened)
	}
	p.evictExcess(snapshotProducersMax)
}

// chargeAppend accounts for an appended or replayed batch. If its producer is new and does not fit, the idlest one is evicted.
func (p *Partition) chargeAppend() {
	grew := len(p.producers.slots) > p.charged
	if p.charge(); grew && p.budget != nil && !p.budget.MayGrow(p.charged) {
		p.producers.evict()
		p.charge()
	}
}

// evictExcess evicts as many producers as the budget asks for, up to countMax.
func (p *Partition) evictExcess(countMax int) {
	if p.budget == nil {
		return
	}
	p.reportSize()
	for keep := max(p.charged-countMax, 0); p.charged > keep && p.budget.MustShrink(p.charged); {
		p.producers.evict()
		p.reportSize()
	}
	p.charge()
}

// charge reports the table's size and evictions to the budget.
func (p *Partition) charge() {
	if p.budget == nil {
		return
	}
	p.reportSize()
	if t := &p.producers; t.evicted > 0 {
		p.budget.Evicted(t.evicted)
		t.evicted = 0
	}
}

func (p *Partition) reportSize() {
	if size := len(p.producers.slots); size != p.charged {
		p.budget.Resize(p.charged, size)
		p.charged = size
	}
}

func (p *Partition) leaveBudget() {
	if p.budget != nil {
		p.budget.Resize(p.charged, 0)
		p.budget, p.charged = nil, 0
	}
}
