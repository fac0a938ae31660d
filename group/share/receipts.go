package share

import (
	"encoding/binary"
	"math"
	"slices"
)

// receiptsMax is how many runs a share-partition remembers the last request of.
const receiptsMax = 16

// receipt is the result of a run's last request. Marks cannot replace it: a record that dies again loses its mark, and a
// request without Once ignores them.
type receipt struct {
	run, step int64
	result    Redriven
}

// receipts are in order of age, oldest first.
type receipts []receipt

// replay returns the result of a request that was executed before. One that its run has since replaced handles nothing.
func (rs receipts) replay(r Redrive) (result Redriven, found bool) {
	i := slices.IndexFunc(rs, func(c receipt) bool { return c.run == r.Run && c.step >= r.Step })
	if i >= 0 && rs[i].step == r.Step {
		result = rs[i].result
	}
	return result, i >= 0
}

// withLosses adds to the first result of r the records that the log has lost since, as in the failover that also lost
// the response. Their letters may have the only copies, so the caller must not pass them as re-driven.
func (p *Partition) withLosses(first Redriven, r Redrive, start, end int64) Redriven {
	find := p.kept.finder()
	for _, offset := range r.Offsets[:min(first.Handled, len(r.Offsets))] {
		if _, expired := p.classify(r, offset, find(offset), start, end); expired && !slices.Contains(first.Expired, offset) {
			first.Expired, first.Revived = append(slices.Clip(first.Expired), offset), max(first.Revived-1, 0)
		}
	}
	return first
}

func (rs *receipts) add(r Redrive, result Redriven) {
	if r.Run != 0 && result.Handled <= RecentMarksMax {
		others := slices.DeleteFunc(*rs, func(c receipt) bool { return c.run == r.Run })
		*rs = append(others[max(len(others)+1-receiptsMax, 0):], receipt{r.Run, r.Step, result})
	}
}

// appendReceipts follows appendEpochs.
func (p *Partition) appendReceipts(encoded []byte) []byte {
	if len(p.receipts) == 0 && !p.ledger.complete {
		return encoded
	}
	encoded = binary.AppendVarint(encoded, int64(len(p.receipts)))
	for _, c := range p.receipts {
		var checked int64
		if c.result.Checked {
			checked = 1
		}
		for _, n := range []int64{c.run, c.step, int64(c.result.Handled), int64(c.result.Revived), checked} {
			encoded = binary.AppendVarint(encoded, n)
		}
		encoded = appendOffsets(encoded, c.result.Expired)
	}
	return encoded
}

// restoreReceipts starts at the list of epochs.
func (p *Partition) restoreReceipts(r *snapshotReader) {
	number := func() int64 { return r.number(math.MinInt64, math.MaxInt64) }
	count := func() int { return int(r.number(0, RecentMarksMax)) }
	for range 2 * r.number(0, epochsMax) {
		number()
	}
	var restored receipts
	for range r.number(0, receiptsMax) {
		restored = append(restored, receipt{number(), number(),
			Redriven{Handled: count(), Revived: count(), Checked: r.number(0, 1) == 1, Expired: r.offsets(RecentMarksMax)}})
	}
	if !r.failed {
		p.receipts = restored
	}
}
