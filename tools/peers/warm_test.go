package main

import (
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/internal/base/warmup"
)

func TestFlat(t *testing.T) {
	if warmup.Flat([]float64{5, 5, 5}) || warmup.Flat([]float64{1, 2, 3, 2}) || !warmup.Flat([]float64{1, 3, 2.8, 3.1}) {
		t.Error("warm-up ends at the wrong point")
	}
}

func TestWarmingOutlastsAnEarlyPlateau(t *testing.T) {
	for _, lastRise := range []int{20, 1000} {
		synctest.Test(t, func(t *testing.T) {
			e, c, steps := newExperiment(&options{warmMax: 5 * time.Minute}, nil), &cluster{}, 0
			err := e.warmUntilFlat(system{server: "kafka"}, c, func() (float64, error) {
				steps++
				level := min(max(steps, 6), lastRise)
				return float64(level * level), pacing.Sleep(t.Context(), 6*time.Second)
			})
			if err != nil || steps != min(lastRise+2, 50) || c.rising != (lastRise > 50) {
				t.Errorf("rising until step %d: %d steps, rising %t, %v", lastRise, steps, c.rising, err)
			}
		})
	}
}
