package lab

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// WorkerReport is an input of Merge.
type WorkerReport struct {
	Path string
	Report
}

func (p WorkerReport) problem(text string) error {
	return fmt.Errorf("worker %d (%s) %s", p.Runs[0].Worker.Index, p.Path, text)
}

// checkWorkers returns every reason why the reports are not the parts of one simultaneous run.
func checkWorkers(parts []WorkerReport) error {
	for _, p := range parts {
		if len(p.Runs) != 1 || p.Runs[0].Worker.Count == 0 {
			return fmt.Errorf("%s is not the report of a worker (ringlog perf run --workers)", p.Path)
		}
	}
	var problems []error
	paths := map[int]string{}
	for _, p := range parts {
		index := p.Runs[0].Worker.Index
		if other, seen := paths[index]; seen {
			problems = append(problems, p.problem("is a duplicate of "+other))
		}
		paths[index] = p.Path
		problems = append(problems, p.check(parts[0]))
	}
	for index := range parts[0].Runs[0].Worker.Count {
		if _, seen := paths[index]; !seen {
			problems = append(problems, fmt.Errorf("worker %d is missing", index))
		}
	}
	return errors.Join(append(problems, checkClocks(parts))...)
}

func (p WorkerReport) check(first WorkerReport) error {
	r, model := p.Runs[0], first.Runs[0]
	k, changed := r.Worker, changedKeys(model.Workload, r.Workload)
	late := r.Started.Sub(k.StartAt.Add(r.Workload.WarmUp.Duration))
	switch {
	case r.Ending != nil:
		return p.problem(fmt.Sprintf("did not finish: %q", strings.TrimSpace(r.Error+". "+r.Ending.Next)))
	case r.Error != "":
		return p.problem(fmt.Sprintf("failed: %q", r.Error))
	case r.Workload.Partitions < 1:
		return p.problem("is invalid: workload.partitions must be at least 1")
	case k.Count != model.Worker.Count || !k.StartAt.Equal(model.Worker.StartAt):
		return p.problem(fmt.Sprintf("belongs to another run than %s: %s, not %s", first.Path, k.runFlags(), model.Worker.runFlags()))
	case k.Cluster != model.Worker.Cluster && model.Error == "":
		return p.problem(fmt.Sprintf("used another cluster than %s: %q, not %q", first.Path, k.Cluster, model.Worker.Cluster))
	case len(changed) > 0:
		return p.problem(fmt.Sprintf("ran another workload than %s: %q", first.Path, strings.Join(changed, "; ")))
	case r.Objective.MaxP99Micros != model.Objective.MaxP99Micros:
		return p.problem("had another --max-p99 than " + first.Path)
	case late.Abs().Seconds() > r.Workload.alignmentSeconds():
		return p.problem(fmt.Sprintf("began to measure %v late: raise --warm-up", late.Round(time.Millisecond)))
	case r.Seconds-r.Workload.Duration.Seconds() > r.Workload.alignmentSeconds():
		return p.problem(fmt.Sprintf("measured for %.2f s instead of %v: its host was overloaded or paused", r.Seconds, r.Workload.Duration))
	case k.Clock == nil:
		return p.problem("did not compare its clock with the brokers'")
	}
	return nil
}

func (k Worker) runFlags() string {
	return fmt.Sprintf("--workers %d --start-at %s", k.Count, k.StartAt.Format(time.RFC3339Nano))
}

// checkClocks compares the workers with each other. An offset that they all have does no harm.
func checkClocks(parts []WorkerReport) error {
	clock := func(p WorkerReport) *ClockOffset { return p.Runs[0].Worker.Clock }
	parts = slices.DeleteFunc(slices.Clone(parts), func(p WorkerReport) bool { return clock(p) == nil })
	if len(parts) == 0 {
		return nil
	}
	slices.SortFunc(parts, func(a, b WorkerReport) int { return cmp.Compare(clock(a).Seconds, clock(b).Seconds) })
	behind, ahead := parts[0], parts[len(parts)-1]
	a, b := clock(ahead), clock(behind)
	if a.Seconds-b.Seconds-a.UncertaintySeconds-b.UncertaintySeconds <= ahead.Runs[0].Workload.alignmentSeconds() {
		return nil
	}
	return ahead.problem(fmt.Sprintf("and worker %d (%s) have skewed clocks, %+.2f s and %+.2f s from the brokers': synchronize the clocks of all workers and brokers",
		behind.Runs[0].Worker.Index, behind.Path, a.Seconds, b.Seconds))
}
