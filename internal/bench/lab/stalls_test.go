package lab

import (
	"slices"
	"testing"
	"time"

	"ringlog/internal/base/stalls"
)

func TestLongestStallIsFromTheMeasuredPeriod(t *testing.T) {
	began := time.Unix(1000, 0)
	all := []stalls.Stall{
		{Topic: "other", At: began, Seconds: 9},
		{Topic: "t", At: began.Add(-time.Minute), Seconds: 5},
		{Topic: "t", At: began.Add(-time.Millisecond), Seconds: 0.25, Causes: []stalls.Share{{Cause: "device", Share: 1}}, Background: []string{"deletion"}},
		{Topic: "t", At: began, Seconds: 0.1},
	}
	w := Workload{Name: "w"}
	runs := Runs{
		{Workload: w, Label: "ringlog", LongestStall: firstStall(all, "t", began)},
		{Workload: w, Label: "ringlog", LongestStall: &all[3]},
		{Workload: w, Label: "kafka", LongestStall: firstStall(nil, "t", began)},
	}
	if got := runs.LongestStalls(); !slices.Equal(got, []string{"w, ringlog: longest stall 250 ms, device (100 %), during deletion"}) {
		t.Errorf("%q", got)
	}
}
