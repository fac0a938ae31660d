package broker

import (
	"math"

	"ringlog/engine"
	"ringlog/internal/repair"
	"ringlog/meta"
)

// gapOutcomes is what an acceptance records about transactions.
type gapOutcomes struct {
	markers []repair.Marker
	decided []repair.Decision
}

func outcomesOf(t *repair.Transactions) (gapOutcomes, []repair.Undecided, error) {
	markers, undecided, err := t.Markers()
	return gapOutcomes{markers, t.Decided}, undecided, err
}

// decidedBefore returns what earlier acceptances have decided about transactions.
func (b *Broker) decidedBefore(x *damagedLog) (decisions []repair.Decision) {
	topic, exists := b.Image().TopicByID(x.topic.ID) // x.topic may be from before the previous acceptance
	if !exists {
		return nil
	}
	epochs := x.log.State().Epochs
	for _, d := range topic.Partitions[x.Partition].GapTransactions {
		if _, rewritten := epochs.End(d.Epoch, math.MaxInt64); d.First < rewritten { // later epochs follow a truncation
			d.Last, d.Through = min(d.Last, rewritten-1), min(d.Through, rewritten)
			decisions = append(decisions, d)
		}
	}
	return decisions
}

// givenUpIn returns the offsets at which consecutive batches contradict an acceptance.
func givenUpIn(p *meta.Partition, batches []byte) repair.Ranges {
	found := repair.GivenUp(p.Gaps, batches)
	if revived := repair.Revived(p.GapTransactions, batches); len(revived) > 0 {
		return found.Union(revived)
	}
	return found
}

// gapsAndAborts returns the ranges in which givenUpIn can find anything.
func gapsAndAborts(p *meta.Partition) (all []meta.Gap) {
	for _, t := range p.GapTransactions {
		if t.Aborted {
			all = append(all, meta.Gap{From: t.First, To: t.Last + 1, Epoch: t.Epoch})
		}
	}
	return append(all, p.Gaps...)
}

func offsetsOfGaps(gaps []meta.Gap) (offsets repair.Ranges) {
	for _, g := range gaps {
		offsets = append(offsets, repair.Between(g.From, g.To)...)
	}
	return offsets.Union(nil)
}

// abortedOffsets returns repair.Situation.Aborted.
func abortedOffsets(p *meta.Partition) repair.Ranges {
	return offsetsOfGaps(gapsAndAborts(p)).Without(offsetsOfGaps(p.Gaps))
}

// replaceRevived handles a leader that had compacted an aborted transaction as committed, and was patched because no replica
// was intact. It still lacks the older values of those keys. Once a replica can replace it, quarantining the offsets again
// starts that.
func (b *Broker) replaceRevived(store *engine.Engine, x *damagedLog, check *gapCheck) error {
	if len(check.revived) == 0 || len(x.readable.Quarantined) > 0 {
		return nil
	}
	probe := *x
	probe.readable.Quarantined = check.revived.Within(abortedOffsets(x.partition())).Within(repair.Between(x.readable.Start, x.readable.End))
	if offsets := probe.readable.Quarantined; len(offsets) > 0 {
		if _, replace := judgeDamage(x.PartitionName, x.partition(), b.options.NodeID, b.askReplicas([]damagedLog{probe})[0]); !replace {
			return nil
		}
		if err := store.Discard(b.closing, x.log.ID(), offsets[0]); err != nil {
			return err
		}
	}
	check.revived = nil
	return nil
}
