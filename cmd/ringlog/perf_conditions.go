package main

import (
	"context"
	"fmt"
	"io"

	"ringlog/perf"
	"ringlog/perf/commit"
	"ringlog/perf/lab"
)

// watchedCluster is where the conditions of a run are read. The default --brokers may be another cluster than a native run's.
func (app *application) watchedCluster(brokersApply bool) lab.Target {
	if !brokersApply {
		return lab.Target{}
	}
	return lab.Target{Brokers: app.brokerList(), Dial: app.perfDialer(true, app.timeout)}
}

// runBeside is perf.Beside with conditions.
func (app *application) runBeside(ctx context.Context, options perf.BesideOptions) (report perf.BesideReport, _ error) {
	summary, err := lab.OnTopic(app.watchedCluster(true), options.Producer.Topic, func(ctx context.Context) (_ perf.Report, err error) {
		report, err = perf.Beside(ctx, options)
		return perf.Report{Setup: report.Setup, Notes: report.Notes}, err
	})(ctx)
	report.Setup, report.Conditions, report.Notes = summary.Setup, summary.Conditions, summary.Notes
	return report, err
}

// runCommit is commit.Run with conditions.
func runCommit(ctx context.Context, options commit.Options) (report commit.Report, _ error) {
	summary, err := lab.OnDirectory(options.DataDir, func(ctx context.Context) (_ perf.Report, err error) {
		report, err = commit.Run(ctx, options)
		return perf.Report{Setup: perf.Setup{Durability: options.Durability}, Seconds: report.Seconds, CPU: report.CPU, Notes: report.Notes}, err
	})(ctx)
	report.Conditions, report.Notes = summary.Conditions, summary.Notes
	return report, err
}

// printConditions also prints the notes that were added after the run. format takes a label and a message.
func printConditions(output io.Writer, format string, conditions perf.Conditions, notes []string) {
	for _, c := range lab.WithCaveats(conditions, notes) {
		label := "condition"
		if c.Kind == lab.Caveat {
			label = "note"
		}
		fmt.Fprintf(output, format, label, printable(c.Message))
	}
}
