package lab

// How reports state the conditions of one run or of several.

import (
	"fmt"
	"slices"
	"strings"

	"ringlog/internal/base/chart"
	"ringlog/perf"
	"ringlog/perf/ending"
)

// InMemoryTerms replaces the durability of a run on tmpfs or ramfs.
const InMemoryTerms = "in memory (lost at reboot)"

func states(list perf.Conditions, message string) bool {
	return slices.ContainsFunc(list, func(c perf.Condition) bool { return c.Message == message })
}

// HasKind reports whether a condition is of one of the kinds.
func HasKind(list perf.Conditions, kinds ...perf.ConditionKind) bool {
	return slices.ContainsFunc(list, func(c perf.Condition) bool { return slices.Contains(kinds, c.Kind) })
}

// Messages returns the message of each condition.
func Messages(list perf.Conditions) (messages []string) {
	for _, c := range list {
		messages = append(messages, c.Message)
	}
	return messages
}

// sameAs matches the conditions that differ from c only in their figures.
func sameAs(c perf.Condition) func(perf.Condition) bool {
	return func(other perf.Condition) bool {
		return other.Kind == c.Kind && (c.Kind != Caveat || other.Message == c.Message)
	}
}

// Conditions lists each condition of the runs once, and says so if only some had it.
func (runs Runs) Conditions() (all perf.Conditions) {
	for _, r := range runs {
		for _, c := range r.Conditions {
			if i := slices.IndexFunc(all, sameAs(c)); i < 0 {
				all = append(all, c)
			} else if len(c.Invalidates) > len(all[i].Invalidates) {
				all[i] = c
			}
		}
	}
	for i, c := range all {
		if affected := runs.Filter(func(r Result) bool { return slices.ContainsFunc(r.Conditions, sameAs(c)) }); len(affected) < len(runs) {
			all[i].Message += fmt.Sprintf(" (%d of %d runs)", len(affected), len(runs))
		}
	}
	return all
}

// ConditionLines has a line for each condition of each system.
func (runs Runs) ConditionLines() (lines []string) {
	for _, system := range runs.ByLabel() {
		for _, c := range system.Conditions() {
			lines = append(lines, system[0].Label+": "+c.Message)
		}
	}
	return lines
}

// SearchConditions are those of a search's best run, and those that invalidate any of its runs and so may have misled it.
func (runs Runs) SearchConditions(best Result) perf.Conditions {
	list := slices.DeleteFunc(runs.Conditions(), func(c perf.Condition) bool { return len(c.Invalidates) == 0 })
	for _, c := range best.Conditions {
		if !slices.ContainsFunc(list, sameAs(c)) {
			list = append(list, c)
		}
	}
	return list
}

// Qualifier is appended to a headline that would mislead without its conditions. It is usually empty.
func Qualifier(list perf.Conditions) string {
	var words []string
	if HasKind(list, ending.EndedEarly) {
		words = append(words, "INCOMPLETE")
	}
	if HasKind(list, UnderReplicated, LeaderChanged, BrokersDown) {
		words = append(words, "DEGRADED")
	}
	if HasKind(list, MemoryStorage) {
		words = append(words, "IN MEMORY")
	}
	if len(words) == 0 {
		return ""
	}
	return " (" + strings.Join(words, ", ") + ")"
}

// qualified puts conditions into the title and the first lines of a conclusion.
func qualified(c chart.Callout, list perf.Conditions) chart.Callout {
	outcome, _, _ := strings.Cut(c.Title, ":")
	q := chart.Callout{Title: outcome + Qualifier(list) + c.Title[len(outcome):], Tone: c.Tone}
	if q.Title != c.Title {
		q.Tone = chart.Bad
	}
	q.Add("condition", Messages(list)...)
	q.Lines = append(q.Lines, c.Lines...)
	return q
}

func (runs Runs) cluster() (worst ClusterState) {
	for _, r := range runs {
		worst.merge(r.Cluster)
	}
	return worst
}

// Terms is the Terms of the runs' workload, corrected by the worst that any of them observed.
func (runs Runs) Terms() string { return runs[0].Workload.terms(runs.cluster()) }

// Caption corrects the workload's Caption in the same way.
func (runs Runs) Caption() string { return runs[0].Workload.caption(runs.cluster()) }

func (w Workload) replicaTerms(seen ClusterState) string {
	if seen.UnderReplicated > 0 {
		return seen.describeReplicas()
	}
	return fmt.Sprint("replicas ", w.Replicas)
}

// OtherWarnings returns the Warnings that are not conditions, such as failures and the notes of older releases.
func (runs Runs) OtherWarnings() []string {
	runs = slices.Clone(runs)
	for i, r := range runs {
		runs[i].Notes = slices.DeleteFunc(slices.Clone(r.Notes), func(note string) bool { return states(r.Conditions, note) })
	}
	return runs.Warnings()
}
