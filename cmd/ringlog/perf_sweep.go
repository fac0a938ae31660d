package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/perf/lab"
)

func (r *perfRun) checkSweep(workloads []lab.Workload) error {
	switch bounded := r.flags.Changed("max-p99"); {
	case bounded && !r.findMax && slices.ContainsFunc(workloads, hasUnpacedStep):
		return errors.New("--max-p99 needs --rate max, or producers with a fixed rate")
	case bounded && r.maxP99 < time.Microsecond:
		return errors.New("--max-p99 must be at least 1us")
	case bounded && slices.ContainsFunc(workloads, func(w lab.Workload) bool { return w.Acks.Code == 0 }):
		return errors.New("--max-p99 needs acknowledgements, but acks is none")
	case r.findMax && slices.ContainsFunc(workloads, func(w lab.Workload) bool { return w.Producers == 0 }):
		return errors.New("--rate max needs a workload with producers")
	case r.findMax && r.target.KeepTopic:
		return errors.New("--keep-topic cannot be combined with --rate max, which fills a topic at every step")
	}
	return nil
}

func hasUnpacedStep(w lab.Workload) bool {
	return slices.ContainsFunc(w.Steps(), func(step lab.Workload) bool { return !step.Paced() })
}

// runSweeps is runRounds for --rate max: each round searches anew.
func (r *perfRun) runSweeps(ctx context.Context, workloads []lab.Workload, report *lab.Report) (firstErr error) {
	for range r.rounds {
		for _, workload := range workloads {
			answer, runs, err := lab.FindMaxRate(workload, r.maxP99, func(step int, w lab.Workload) (lab.Result, error) {
				return lab.Run(ctx, w, r.target, func(status string) {
					fmt.Fprintf(r.errorOutput, "%s, step %d of at most %d, %s\n", printable(w.Title()), step, lab.SweepStepsMax, status)
				})
			})
			report.MaxRates, report.Runs, firstErr = append(report.MaxRates, answer), append(report.Runs, runs...), cmp.Or(firstErr, err)
			if ctx.Err() != nil || report.Runs[0].Seconds == 0 || runs[len(runs)-1].Unreachable() {
				return cmp.Or(err, context.Cause(ctx))
			}
		}
	}
	return firstErr
}
