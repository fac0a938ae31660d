package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ringlog/perf/lab"
)

func (r *perfRun) addWorkerFlags(flags *pflag.FlagSet) {
	worker := &r.target.Worker
	flags.IntVar(&worker.Count, "workers", 0, "`number` of copies of this command that share the run; see perf merge")
	flags.IntVar(&worker.Index, "worker-index", 0, "`index` of this copy, from 0")
	flags.Func("start-at", "`time` at which all workers start, in RFC 3339 or Unix seconds", func(text string) error {
		if seconds, err := strconv.ParseUint(text, 10, 34); err == nil {
			worker.StartAt = time.Unix(int64(seconds), 0).UTC()
		} else if worker.StartAt, err = time.Parse(time.RFC3339, text); err != nil {
			return errors.New("expected a time such as 2030-01-31T12:00:00Z, or Unix seconds")
		}
		return nil
	})
}

// takeShare replaces the workload with this worker's part of it.
func (r *perfRun) takeShare(workloads []lab.Workload) (err error) {
	worker, given := r.target.Worker, r.flags.Changed
	switch {
	case !given("workers") && !given("worker-index") && !given("start-at"):
		return nil
	case !given("workers") || !given("worker-index") || !given("start-at"):
		return errors.New("--workers, --worker-index and --start-at must be given together")
	case worker.Count < 1 || worker.Count > lab.WorkersMax:
		return fmt.Errorf("--workers must be between 1 and %d", lab.WorkersMax)
	case worker.Index < 0 || worker.Index >= worker.Count:
		return fmt.Errorf("--worker-index must be between 0 and %d", worker.Count-1)
	case time.Until(worker.StartAt) > 24*time.Hour:
		return errors.New("--start-at is more than a day ahead of this host's clock")
	case len(workloads) > 1 || r.rounds > 1 || r.findMax:
		return errors.New("workers share a single run: use one workload, without --rounds or --rate max")
	case r.out.jsonPath == "" && !r.json && !r.dryRun:
		return errors.New("a worker needs --out or --json, because perf merge reads its report")
	}
	workloads[0], err = worker.Share(workloads[0])
	return err
}

func newPerfMerge(app *application) *cobra.Command {
	var out runOutput
	command := &cobra.Command{
		Use:   "merge WORKER.json...",
		Short: "Join the reports of the workers that shared a run",
		Long: `Add up the rates and latency histograms of the copies of perf run --workers, and print one report.
Fails if a worker is missing, duplicated, late or from another run, or if the clocks were skewed.`,
		Example: `  ringlog perf run million --workers 2 --worker-index 0 --start-at 2030-01-31T12:00:00Z --out 0.json
  ringlog perf run million --workers 2 --worker-index 1 --start-at 2030-01-31T12:00:00Z --out 1.json
  ringlog perf merge 0.json 1.json --html report.html`,
	}
	out.addFlags(command.Flags())
	command.RunE = app.runs(func(_ context.Context, paths []string) error {
		if len(paths) == 0 {
			return usageErrorf("specify the JSON report of each worker")
		}
		if err := checkReportPaths(paths, out.jsonPath, out.htmlPath); err != nil {
			return err
		}
		var parts []lab.WorkerReport
		for _, path := range paths {
			report, err := lab.ReadReport(path)
			if err != nil {
				return usageErrorf("%w", err)
			}
			parts = append(parts, lab.WorkerReport{Path: path, Report: report})
		}
		report, err := lab.Merge(parts)
		if err != nil {
			return err
		}
		return out.publish(app, report)
	})
	return command
}
