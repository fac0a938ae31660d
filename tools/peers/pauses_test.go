package main

import (
	"testing"
	"time"
)

func TestPausesOnTheGridEndAtOnePointOfTheCycle(t *testing.T) {
	for want, endsMicros := range [][]int{
		0: nil,
		1: {10_000, 120_000, 230_000},
		2: {99_800, 300_300, 450_000},
		3: {46_100, 145_900, 70_000, 946_400, 1_047_500},
	} {
		var pauses []pause
		for _, end := range endsMicros {
			pauses = append(pauses, pause{End: time.Duration(end) * time.Microsecond})
		}
		if got := onGrid(pauses); got != want {
			t.Errorf("%v: got %d, want %d", endsMicros, got, want)
		}
	}
}
