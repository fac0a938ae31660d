package niclab

import (
	"slices"

	"ringlog/perf/lab"
)

// reportedRuns has the run of each round, with the conditions of the search that found it.
func (r result) reportedRuns() (runs lab.Runs) {
	for _, o := range r.Rounds {
		run := o.Run
		run.Conditions = o.steps.SearchConditions(run)
		runs = append(runs, run)
	}
	return runs
}

// noteConditions states the setup and the conditions of the rows. What all rows have in common is said once.
func (r *Report) noteConditions() {
	add := func(note string) {
		if !slices.Contains(r.Notes, note) {
			r.Notes = append(r.Notes, note)
		}
	}
	for _, row := range r.Rows {
		add("Setup: " + row.reportedRuns().Terms() + ".")
		for _, message := range lab.Messages(row.Conditions) {
			if slices.ContainsFunc(r.Rows, func(other result) bool { return !slices.Contains(lab.Messages(other.Conditions), message) }) {
				message = row.name() + ": " + message
			}
			add(message)
		}
	}
}
