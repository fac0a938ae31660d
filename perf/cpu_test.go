package perf

import (
	"testing"
	"time"
)

func TestStealTimeIsParsedAndWarnedAbout(t *testing.T) {
	for stat, want := range map[string]time.Duration{
		"cpu  100 20 30 4000 500 6 7 800 9 10\ncpu0 1 1 1 1 1 1 1 1\n": 8 * time.Second,
		"cpu  100 20 30 4000 500 6 7\ncpu0 1 1 1 1 1 1 1\n":            0,
	} {
		if got := parseStolenTime(stat); got != want {
			t.Errorf("steal time of %q is %v, want %v", stat, got, want)
		}
	}
	for cpu, want := range map[CPU]int{{Foreign: 90, Stolen: 1}: 0, {Stolen: 10}: 1} {
		if got := cpu.Warnings(); len(got) != want {
			t.Errorf("%+v has the warnings %q, want %d", cpu, got, want)
		}
	}
}
