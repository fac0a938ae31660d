package lab

import (
	"slices"
	"testing"

	"ringlog/admin/stalladmin"
	"ringlog/internal/base/stalls"
)

func TestLongestStallIsFromTheMeasuredPeriod(t *testing.T) {
	all := []stalls.Stall{
		{Topic: "other", AgeSeconds: 10, Seconds: 9},
		{Topic: "t", AgeSeconds: 13, Seconds: 5}, // warm-up
		{Topic: "t", AgeSeconds: 1, Seconds: 1},  // cool-down
		{Topic: "t", AgeSeconds: 11, Seconds: 0.25, Causes: []stalls.Share{{Cause: "device", Share: 1}}, Background: []string{"deletion"}},
		{Topic: "t", AgeSeconds: 5, Seconds: 0.1},
	}
	w := Workload{Name: "w", Rate: 100}
	measured := Result{Workload: w, Label: "ringlog", Sample: Sample{Seconds: 10}}
	measured.takeLongestStall(stalladmin.Result{Report: stalls.Report{Stalls: all}, Missing: []stalladmin.Missing{{Broker: 2}}}, "t", 12)
	if !slices.Equal(measured.Notes, []string{"broker 2 did not report its stalls"}) {
		t.Errorf("notes: %q", measured.Notes)
	}
	runs := Runs{
		measured,
		{Workload: w, Label: "ringlog", LongestStall: &all[4]},
		{Workload: w, Label: "ringlog", LongestStall: &all[1], Error: "failed"},
		{Workload: Workload{Name: "closed loop"}, Label: "ringlog", LongestStall: &all[1]},
		{Workload: w, Label: "kafka"},
	}
	if got := runs.longestStalls(); !slices.Equal(got, []string{"w at 100/s, ringlog: longest stall 250 ms on broker 0, device (100 %), during deletion"}) {
		t.Errorf("%q", got)
	}
}

func TestLongestStallCanBeAPause(t *testing.T) {
	r := Result{Sample: Sample{Seconds: 10}}
	r.takeLongestStall(stalladmin.Result{Report: stalls.Report{Stalls: []stalls.Stall{{Pause: true, AgeSeconds: 5}}}}, "t", 12)
	if r.LongestStall == nil {
		t.Error("a pause of the broker was left out")
	}
}
