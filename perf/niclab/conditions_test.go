package niclab

import (
	"fmt"
	"strings"
	"testing"

	"ringlog/perf/lab"
)

// reportOf has one row, whose search found best.
func reportOf(best lab.Result, others ...lab.Result) Report {
	report := Report{Rows: results{{Rounds: []round{{Run: best, steps: append(others, best)}}}}}
	report.Rows[0].summarize()
	report.noteConditions()
	return report
}

func TestReportStatesTheConditionsOfASearch(t *testing.T) {
	best := lab.Result{Sample: lab.Sample{Seconds: 1}, Cluster: lab.ClusterState{Partitions: 1, InMemory: []string{"broker 1"}}}
	best.Workload.Acks.Code = -1
	missed := best
	missed.Cluster.LeaderChanges = 1
	best.Conclude()
	missed.Conclude()
	report := reportOf(best, missed)
	text := fmt.Sprint(report.Summary(), report.Notes)
	for part, want := range map[string]bool{"(DEGRADED, IN MEMORY)": true, "tmpfs": true, "(1 of 2 runs)": true, "durable": false} {
		if strings.Contains(text, part) != want {
			t.Errorf("%q in %s", part, text)
		}
	}
}
