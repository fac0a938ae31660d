package coord

import (
	"slices"
	"testing"
)

// sweeper is a machine that always has timer work.
type sweeper struct {
	Machine
	ticks *int
}

func (s sweeper) Tick(int64, *Effects) { *s.ticks++ }
func (sweeper) PauseExpiry(bool)       {}
func (sweeper) NextMillis() int64      { return 0 }
func (sweeper) HeldBytes() int64       { return 0 }

func TestMachinesThatAreDueTogetherTakeTurns(t *testing.T) {
	w, ticks := &worker{}, make([]int, 3*ticksPerTurnMax)
	for i := range ticks {
		w.order = append(w.order, &partition{worker: w, state: stateActive, machine: sweeper{ticks: &ticks[i]}})
	}
	for range 6 {
		w.tick()
	}
	if slices.Min(ticks) != 2 || slices.Max(ticks) != 2 {
		t.Errorf("ticks by partition: %v", ticks)
	}
}
