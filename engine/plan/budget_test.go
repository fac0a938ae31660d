package plan

import (
	"math"
	"testing"
)

func TestBudgetStepMax(t *testing.T) {
	for b, want := range map[Budget]int64{
		{}:                                      PrepareStepMax,
		{Known: true, FreeBytes: math.MaxInt64}: PrepareStepMax,
		{Known: true, FreeBytes: 100 << 30, Writers: 120}: PrepareStepMax,
		{Known: true, FreeBytes: 800 << 20, Writers: 100}: 2 << 20,
		{Known: true, FreeBytes: 1 << 20, Writers: 100}:   ReservedMin,
		{Known: true, FreeBytes: 100 << 10, Writers: 100}: PrepareStepMin,
	} {
		if got := b.StepMax(); got != want {
			t.Errorf("%+v: %d, want %d", b, got, want)
		}
	}
}

func TestBudgetKeep(t *testing.T) {
	const held = 64 << 20
	for name, c := range map[string]struct {
		budget                Budget
		growing, sealed, idle int64
	}{
		"not measured": {Budget{}, held, held, PrepareStepMin},
		"roomy":        {Budget{Known: true, FreeBytes: math.MaxInt64, ReservedBytes: held}, held, held, PrepareStepMin},
		"exceeded":     {Budget{Known: true, FreeBytes: 16 << 20, ReservedBytes: held, Writers: 10}, 1 << 20, ReservedMin, ReservedMin},
		"short":        {Budget{Known: true, ReservedBytes: held, Short: true}, ReservedMin, ReservedMin, ReservedMin},
		"stays full":   {Budget{Known: true, FreeBytes: -held, ReservedBytes: held, Short: true}, held, held, ReservedMin},
	} {
		for r, want := range map[Reservation]int64{
			{Bytes: held, Growing: true}: c.growing, {Bytes: held}: c.sealed, {Bytes: held, Idle: true}: c.idle,
			{Bytes: 2 * ReservedMin, Idle: true}: 2 * ReservedMin,
		} {
			if got := c.budget.Keep(r); got != want {
				t.Errorf("%s, %+v: %d, want %d", name, r, got, want)
			}
		}
	}
}
