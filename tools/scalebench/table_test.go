package main

import "testing"

func TestTableShowsMediansAndGaps(t *testing.T) {
	var results table
	for _, value := range []float64{3, 1200, 0.25} {
		results.add("Creation", "small", value)
	}
	results.add("Restart", "large", 1.5)
	const want = "| | small | large |\n|---|---|---|\n| Creation | 3 [0.25..1200] | - |\n| Restart | - | 1.5 |\n"
	if got := results.markdown(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
