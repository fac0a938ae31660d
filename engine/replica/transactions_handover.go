package replica

// A reader that started at the end of a partition without a leader needs the last stable offset of that time. When it
// reaches the next leader, the transactions may have ended, and a committed one is in no index. The replica therefore
// notes the oldest open transaction whenever the leader epoch changes. Snapshots do not have these notes.

// handoversMax bounds the handovers that a log remembers.
const handoversMax = 64

// handover says that a transaction which began at first was still open at next, the first transactional batch of a leader epoch.
type handover struct{ first, next int64 }

type handovers struct {
	list []handover // by next; entries are never overwritten
	// completeFrom is the lowest offset for which list has every transaction.
	completeFrom int64
	leaderEpoch  int32 // of the last transactional batch
}

// noteHandover precedes the first transactional batch of a leader epoch.
func (t *txnState) noteHandover(offset int64, leaderEpoch int32) {
	h := &t.handovers
	h.leaderEpoch = leaderEpoch
	if len(t.open) == 0 {
		return
	}
	if len(h.list) == handoversMax {
		h.completeFrom = max(h.completeFrom, h.list[0].next+1)
		h.list = h.list[1:]
	}
	h.list = append(h.list, handover{t.firstOpen(), offset})
}

// StableAt implements engine.TransactionView.
func (t *txnState) StableAt(epochEnd int64) int64 {
	if epochEnd < t.handovers.completeFrom {
		return 0
	}
	stable := min(epochEnd, t.firstOpen())
	for _, h := range t.handovers.list {
		if h.next >= epochEnd {
			stable = min(stable, h.first)
		}
	}
	return stable
}
