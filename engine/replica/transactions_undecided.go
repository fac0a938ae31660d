package replica

// undecidedTxns stands for the transactions that were open where a replay skipped unreadable batches. Their markers
// may be among those, so a later marker of the same producer says nothing about them. They hold the last stable offset
// back until the log no longer has their records.
type undecidedTxns struct {
	held  bool
	first int64
	// until is the first offset after the skipped batches, or 0 while that is not known.
	until int64
}

// miss makes the open transactions undecided. One that goes on after the skipped batches is opened again there.
func (t *transactions) miss() {
	if len(t.open) == 0 {
		return
	}
	first := t.firstOpen()
	if t.undecided.held {
		first = min(first, t.undecided.first)
	}
	t.undecided, t.changed = undecidedTxns{held: true, first: first}, true
	clear(t.open)
}

// resumeAt is told each offset at which the log goes on.
func (u *undecidedTxns) resumeAt(offset int64) {
	if u.held && u.until == 0 {
		u.until = offset
	}
}

// releaseUndecided forgets the undecided transactions once the log, which has the offsets [start, next), starts after them.
func (t *transactions) releaseUndecided(start, next int64) {
	if t.undecided.resumeAt(next); t.undecided.held && start >= t.undecided.until {
		t.undecided, t.changed = undecidedTxns{}, true
	}
}
