package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"ringlog/internal/base/chart"
	"ringlog/perf/lab"
)

// runOutput is where the report of a set of runs goes.
type runOutput struct {
	jsonPath, htmlPath string
	requireSustained   bool
}

func (o *runOutput) addFlags(flags *pflag.FlagSet) {
	reportFlags(flags, &o.jsonPath, &o.htmlPath)
	flags.BoolVar(&o.requireSustained, "require-sustained", false, "exit with status 1 unless every run sustains its offered rate")
}

// publish saves and prints a report.
func (o *runOutput) publish(app *application, report lab.Report) error {
	return errors.Join(lab.Save(o.jsonPath, report.WriteJSON), lab.Save(o.htmlPath, report.Page().WriteHTML),
		app.print(report, func() {
			conclusions := report.Conclusions()
			app.printVerdicts(conclusions.Callouts)
			for _, steps := range conclusions.Tables {
				app.printResults(steps, nil)
			}
			for _, runs := range report.Featured().ByWorkload() {
				table := runs.Details()
				if len(table.Rows) == 0 {
					table.Header = nil
				}
				app.printResults(table, runs.Remarks())
			}
		}), o.checkSustained(report), report.Runs.RequireObjective())
}

func (o *runOutput) checkSustained(report lab.Report) error {
	if !o.requireSustained {
		return nil
	}
	return report.RequireSustained()
}

func (app *application) printVerdicts(verdicts []chart.Callout) {
	for _, verdict := range verdicts {
		fmt.Fprintln(app.output, printable(verdict.Title))
		for _, line := range verdict.Lines {
			fmt.Fprintf(app.output, "  %-10s%s\n", line.Label, printable(line.Text))
		}
		fmt.Fprintln(app.output)
	}
}

func (app *application) printResults(results chart.Table, notes []string) {
	table(app.output, append([][]string{results.Header}, results.Rows...))
	for _, note := range notes {
		fmt.Fprintf(app.output, "note: %s\n", printable(note))
	}
	fmt.Fprintln(app.output)
}

// checkReportPaths rejects outputs that cannot be written or would replace an input or each other.
func checkReportPaths(inputs []string, outputs ...string) error {
	for i, path := range outputs {
		if path != "" && slices.ContainsFunc(slices.Concat(inputs, outputs[:i]), func(other string) bool { return lab.SameFile(path, other) }) {
			return usageErrorf("cannot write a report to %q: the command already uses that file", path)
		}
		if err := lab.CheckWritable(path); err != nil {
			return err
		}
	}
	return nil
}
