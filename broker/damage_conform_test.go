package broker

import (
	"testing"

	"ringlog/engine"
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
	for cleaned, due := range map[int64]bool{2: false, 4: false, 5: true} {
		if got := w.mayHaveGivenUp(p, log, readableLog{End: 9, Cleaned: cleaned}); got != due {
			t.Errorf("compacted below %d: a check is due: %t", cleaned, got)
		}
	}
}
