package console

// A search covers the offsets that an open transaction held back when it began, as package logend requires. It shows the
// readable records first, and then waits. The broker keeps no state, so the cursor carries the held range of a partition:
// "17.40.90" continues at offset 17, and has yet to cover 40 to 90. A forward search simply goes on to 90. A backward one
// turns to the range once it has reached the start of the log and the range is readable: "90.40.0" goes from 90 down to 40.
// A search of the last N records shows none of the partition until the range is readable: "-1.40.90" counts back from 90.

import (
	"fmt"
	"slices"
	"time"

	"ringlog/internal/base/logend"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

const (
	heldSeparator = "."
	// heldPause keeps a client that follows the cursor from spinning while it waits.
	heldPause = time.Second
)

// heldRange is the part of a partition that was not readable when a search began.
type heldRange struct{ from, to int64 }

// advance updates the range after a scan from part, and the scan's result if it turns to the range. It reports whether
// some of the range is still unreadable.
func (h *heldRange) advance(part scanPart, r *scanResult, backward bool) (waiting bool) {
	if r.Blocker != nil && h.to == 0 && (part.At == unplaced || !backward) {
		*h = heldRange{r.End, r.HighWatermark}
	}
	h.to = min(h.to, r.end()) // the log may have been truncated
	switch {
	case h.to == 0:
		return false
	case r.End < h.to:
		return r.Blocker != nil && (backward || r.Next < h.to)
	case !backward:
		r.End = h.to
	case r.remaining(backward, part.Floor) == 0:
		r.Next, h.to = h.to, 0
	}
	return false
}

// floor is where a backward scan ends.
func (h heldRange) floor(otherwise int64) int64 {
	if h.to == 0 && h.from > 0 {
		return h.from
	}
	return otherwise
}

func (h heldRange) cursor(next int64) string {
	if h == (heldRange{}) {
		return fmt.Sprint(next)
	}
	return fmt.Sprint(next, heldSeparator, h.from, heldSeparator, h.to)
}

// reportBlockers names the transactions that a list waits for, and pauses if it has nothing else to do.
func (c *Console) reportBlockers(r *request, l *recordList) {
	if len(l.OpenTransactions) == 0 {
		return
	}
	c.identify(r, l.OpenTransactions)
	for _, b := range l.OpenTransactions {
		if err := b.Err(); err != nil {
			l.Errors[b.Partition], l.Stalled = err.Error(), l.onlyWaits
		}
	}
	if l.onlyWaits && !l.Stalled && l.ScannedBytes == 0 && r.text("cursor") != "" {
		pacing.Sleep(r.ctx, heldPause)
	}
}

// identify adds the ids that the user may describe. A partition does not record ids, so it names a
// transaction only if no other one includes the partition and is old enough.
func (c *Console) identify(r *request, blockers []logend.Blocker) {
	const clockSkewMax = time.Second
	asked := time.Now()
	byNode, missing := c.transactionsQuery.All(r.ctx, struct{}{})
	for i, b := range blockers {
		var candidates []openTransaction
		for _, open := range byNode {
			for _, t := range open {
				includes := slices.ContainsFunc(t.Row.Topics, func(a assignment) bool { return a.Topic == b.Topic && slices.Contains(a.Partitions, b.Partition) })
				if includes && asked.Sub(t.Row.StartedAt)+clockSkewMax >= b.Blocked {
					candidates = append(candidates, t)
				}
			}
		}
		if len(missing) == 0 && len(candidates) == 1 && r.Allows(meta.OpDescribe, meta.ACLTransactionalID, string(candidates[0].ID)) {
			blockers[i].ID = candidates[0].Row.ID
		}
	}
}
