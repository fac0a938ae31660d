package sizing

import (
	"fmt"
	"strings"
)

// RemarkKind is the label of a remark.
type RemarkKind string

// A report has conditions, figures that the plan discards, and figures that are missing from it.
const (
	Condition RemarkKind = "condition"
	Discarded RemarkKind = "discarded"
	Missing   RemarkKind = "missing"
)

// Remark is a fact about the measurements that were given to a plan.
type Remark struct {
	Kind RemarkKind `json:"kind"`
	// Subject is the kind of a condition, or else the figures concerned.
	Subject string   `json:"subject"`
	Runs    []string `json:"runs,omitempty"`
	Reason  string   `json:"reason"`
}

// String formats the remark as a labelled sentence, in which a file with several runs is named once.
func (r Remark) String() string {
	subject, separator, previous := r.Subject, " in ", ""
	for _, run := range r.Runs {
		file, _, _ := strings.Cut(run, " #")
		if file == previous {
			run = strings.TrimPrefix(run, file+" ")
		}
		subject, separator, previous = subject+separator+run, ", ", file
	}
	return fmt.Sprintf("%s: %s: %s.", r.Kind, subject, r.Reason)
}

// overrides names the measured inputs that an assignment has replaced.
func overrides(before, after Inputs) (remarks []Remark) {
	for _, field := range Fields {
		if was, now := before[field.Name], after[field.Name]; was.Basis == Measured && now.Basis == Given && was.Value != now.Value {
			subject := fmt.Sprintf("the measured %s (%s)", field.Flag(), before.text(field.Name))
			remarks = append(remarks, Remark{Kind: Discarded, Subject: subject, Reason: now.Source + " overrides it"})
		}
	}
	return remarks
}

// remarks leaves out conditions of one kind beyond repeatsMax, as in the steps of a sweep, and returns their number.
func (plans Plans) remarks(repeatsMax int) (lines []string, omitted int) {
	repeats := map[string]int{}
	for _, kind := range []RemarkKind{Condition, Discarded, Missing} {
		for _, r := range plans[0].Remarks {
			if r.Kind != kind {
				continue
			}
			if repeats[r.Subject]++; kind != Condition || repeats[r.Subject] <= repeatsMax {
				lines = append(lines, r.String())
			}
		}
	}
	return lines, len(plans[0].Remarks) - len(lines)
}
