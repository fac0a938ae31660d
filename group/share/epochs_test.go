package share

import (
	"encoding/hex"
	"slices"
	"testing"
)

// admitEpochs admits ten records in each epoch, and returns the state as the next leader loads it.
func admitEpochs(t *testing.T, epochs ...int32) *Partition {
	r := newRig(t, nil)
	for _, epoch := range epochs {
		r.Commit(r.sequence)
		r.Acquire(r.next, &Batch{First: r.next, Last: r.next + 9, Epoch: epoch}, &Request{Holder: 1, Records: 10}, nil)
	}
	snapshot, _ := r.Snapshot()
	p, err := Restore(snapshot)
	if err != nil {
		t.Fatal(err)
	}
	p.RestoreMarks(r.Marks())
	return p
}

// logOf describes a log that ends at 1000.
func logOf(epochs ...epochStart) EpochEnd {
	return func(epoch int32) (int32, int64, error) {
		end := int64(1000)
		for _, e := range slices.Backward(epochs) {
			if e.epoch <= epoch {
				return e.epoch, end, nil
			}
			end = e.offset
		}
		return epoch, end, nil
	}
}

func TestQueueGoesBackToWhereTheLogDiverged(t *testing.T) {
	for name, c := range map[string]struct {
		log  EpochEnd
		want int64
	}{
		"the same log":                 {logOf(epochStart{1, 0}, epochStart{3, 10}, epochStart{5, 20}), 1000},
		"its start is deleted":         {logOf(epochStart{7, 40}), 40},
		"the last epoch is shorter":    {logOf(epochStart{1, 0}, epochStart{3, 10}, epochStart{5, 20}, epochStart{6, 25}), 25},
		"the one before is shorter":    {logOf(epochStart{1, 0}, epochStart{3, 10}, epochStart{6, 15}), 15},
		"the one before is longer":     {logOf(epochStart{1, 0}, epochStart{3, 10}), 20},
		"an earlier one is longer":     {logOf(epochStart{1, 0}), 10},
		"another epoch is in between":  {logOf(epochStart{1, 0}, epochStart{2, 5}), 5},
		"no epoch is in common":        {logOf(epochStart{0, 0}), 0},
		"the metadata knows no epochs": {func(int32) (int32, int64, error) { return -1, -1, nil }, 0},
	} {
		if got, err := admitEpochs(t, 1, 3, 5).CommonEnd(0, 1000, c.log); got != c.want || err != nil {
			t.Errorf("%s: %d, %v; want %d", name, got, err, c.want)
		}
	}
}

// Without a list, as after a reset, an upgrade or below feature level 3, only the epoch of the position proves anything.
func TestQueueWithOneEpochGoesBackUnlessTheLogHasIt(t *testing.T) {
	for name, c := range map[string]struct {
		log         EpochEnd
		start, want int64
	}{
		"the same log":             {logOf(epochStart{1, 0}, epochStart{5, 20}), 3, 1000},
		"retention has passed it":  {logOf(epochStart{7, 40}), 45, 45},
		"that epoch is shorter":    {logOf(epochStart{1, 0}, epochStart{5, 20}, epochStart{6, 25}), 3, 25},
		"an earlier one is longer": {logOf(epochStart{1, 0}), 3, 3},
		"an earlier one ends":      {logOf(epochStart{1, 0}, epochStart{6, 25}), 3, 3},
	} {
		if got, err := New(30, 5).CommonEnd(c.start, 1000, c.log); got != c.want || err != nil {
			t.Errorf("%s: %d, %v; want %d", name, got, err, c.want)
		}
	}
}

func TestQueueKeepsItsStartIfOnlyLaterEpochsAreLost(t *testing.T) {
	p := New(30, 5)
	p.noteEpoch(7)
	if got, _ := p.CommonEnd(0, 1000, logOf(epochStart{1, 0}, epochStart{5, 20})); got != 30 {
		t.Errorf("goes back to %d", got)
	}
}

func TestQueueThatRetentionOvertookNoticesAnOlderCopy(t *testing.T) {
	p := admitEpochs(t, 1)
	p.Trim(50)
	if got, _ := p.CommonEnd(0, 1000, logOf(epochStart{1, 0}, epochStart{9, 15})); got != 15 {
		t.Errorf("goes back to %d", got)
	}
}

func TestRejoinAdoptsTheEpochOfTheLog(t *testing.T) {
	for name, c := range map[string]struct {
		p         *Partition
		end, next int64
	}{
		"after a loss":     {admitEpochs(t, 3, 5), 4, 4},
		"without an epoch": {New(30, -1), 1000, 30},
	} {
		err := c.p.Rejoin(c.end, func(int64) (int32, error) { return 2, nil })
		again, _ := c.p.CommonEnd(0, 1000, logOf(epochStart{2, 0}))
		if next, epoch := c.p.Position(); err != nil || next != c.next || epoch != 2 || again != 1000 || !c.p.Dirty() {
			t.Errorf("%s: at %d in epoch %d, then back to %d, %v", name, next, epoch, again, err)
		}
	}
}

func TestEpochsAreBounded(t *testing.T) {
	var epochs []int32
	for epoch := range int32(2 * epochsMax) {
		epochs = append(epochs, epoch+1)
	}
	p := admitEpochs(t, epochs...)
	if got, _ := p.CommonEnd(3, 1000, logOf(epochStart{1, 0})); len(p.epochs) != epochsMax || got != 3 {
		t.Errorf("%d epochs, none of them in the log: goes back to %d", len(p.epochs), got)
	}
}

func TestEpochsFormat(t *testing.T) {
	p := admitEpochs(t, 1, 1, 3)
	stored := p.Marks()
	if got := hex.EncodeToString(stored); got != "000004023c0614" {
		t.Errorf("stored as %s", got)
	}
	if reset := Reset(500, 3, stored, nil); reset.epochs != nil {
		t.Errorf("after a reset: %v", reset.epochs)
	}
	if p.Truncate(20); !slices.Equal(p.epochs, []epochStart{{1, 0}}) {
		t.Errorf("after a truncation: %v", p.epochs)
	}
}
