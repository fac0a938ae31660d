package main

import (
	"strings"
	"testing"
	"time"

	"ringlog/lag"
)

// Partition 0 drains while partition 1, which has no commit, grows. The command sees that in its own samples, or takes it
// from the broker's history.
func TestLagGivesTheVerdictOnPartitionsWithoutACommit(t *testing.T) {
	began, open := time.Now(), lag.Place{Group: "fraud", Topic: "payments", Partition: 1}
	var samples []lagSample
	for step := range int64(7) {
		at := began.Add(time.Duration(step) * 10 * time.Second)
		samples = append(samples, lagSample{
			{Group: "fraud", Topic: "payments"}: {observation: lag.Observation{At: at, Committed: 30 * step, CommittedAt: at, End: 2187}},
			open:                                {observation: lag.Observation{At: at, Committed: lag.None, End: 18_793 + 100*step}},
		})
	}
	long := lagReports(samples...)
	history := watchedGroups{byID: map[string]*lag.GroupStanding{"fraud": {}}, byPlace: map[lag.Place]*lag.Standing{open: &long[1].Standing}}
	const warning = "Warning: group fraud is behind, and has no commit for up to 19393 record(s)"
	for _, c := range []struct {
		reports []lagReport
		watched watchedGroups
		want    string
	}{{long, watchedGroups{}, warning}, {samples[6].reports(), history, warning}, {samples[6].reports(), watchedGroups{}, "Note: group fraud has no commit for up to 19393 record(s)"}} {
		var screen strings.Builder
		app := &application{environment: environment{output: &screen, errorOutput: &screen}}
		if err := app.reportLag(&lagSampler{}, c.reports, &c.watched, false); err != nil || !strings.Contains(screen.String(), c.want) {
			t.Errorf("want %q: %v\n%s", c.want, err, &screen)
		}
	}
}
