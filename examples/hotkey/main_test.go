package main

import (
	"maps"
	"slices"
	"testing"

	"ringlog/examples/internal/demotest"
)

func TestHotKeyIsSpreadAndCountedOnce(t *testing.T) {
	views, load, err := count(t.Context(), demotest.Start(t), 1000)
	if err != nil || !maps.Equal(views, map[string]int{"/home": 900, "/about": 100}) {
		t.Fatalf("counted %v: %v", views, err)
	}
	if slices.Max(slices.Collect(maps.Values(load))) > 400 {
		t.Errorf("records per partition: %v", load)
	}
}
