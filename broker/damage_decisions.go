package broker

import (
	"math"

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
func (w *damageWatch) decidedBefore(x *damagedLog) (decisions []repair.Decision) {
	topic, exists := w.Image().TopicByID(x.topic.ID) // x.topic may be from before the previous acceptance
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

// outdatedIn is givenUpIn for batches as they are stored. Those of a fetch may end with an empty batch that is not.
func (x *damagedLog) outdatedIn(batches []byte) repair.Ranges {
	p := x.partition()
	return givenUpIn(p, batches).Union(repair.Unproven(p.Gaps, p.GapTransactions, x.readable.Start, batches))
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

// revived returns repair.Situation.Revived.
func (x *damagedLog) revived() (found repair.Ranges) {
	aborted := abortedOffsets(x.partition())
	for _, r := range x.log.Discarded() {
		if len(aborted.Within(repair.Ranges{r})) > 0 {
			found = append(found, r)
		}
	}
	return found.Union(nil)
}

// abortsWithGaps returns the offsets of the transactions that acceptances have aborted, and of their gaps.
func abortsWithGaps(p *meta.Partition) (offsets repair.Ranges) {
	for _, t := range p.GapTransactions {
		if t.Aborted {
			offsets = append(offsets, repair.Between(t.First, t.Through)...)
		}
	}
	return offsets.Union(nil).Within(offsetsOfGaps(gapsAndAborts(p)))
}
