package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ringlog/internal/base/chart"
	"ringlog/perf/lab"
)

type perfCompare struct {
	*application
	labels      [2]string
	htmlPath    string
	failIfWorse bool
}

func newPerfCompare(app *application) *cobra.Command {
	compare := perfCompare{application: app}
	command := &cobra.Command{
		Use:   "compare BASELINE.json CANDIDATE.json",
		Short: "Test whether two reports of perf run differ by more than noise",
		Long: `Compare the workloads that two reports share. A metric is better or worse if the 95 % confidence
interval of its ratio excludes 1 (Welch's t-test). A verdict needs three runs on each side.`,
		Example: `  ringlog perf compare before.json after.json --html comparison.html
  ringlog perf compare results.json results.json --baseline kafka --candidate ringlog`,
		Args: exactly("BASELINE.json", "CANDIDATE.json"),
	}
	flags := command.Flags()
	flags.StringVar(&compare.labels[0], "baseline", "", "`label` to select if the first report has several systems")
	flags.StringVar(&compare.labels[1], "candidate", "", "`label` to select if the second report has several systems")
	flags.StringVar(&compare.htmlPath, "html", "", "write a self-contained HTML report to `file`")
	flags.BoolVar(&compare.failIfWorse, "fail-if-worse", false, "exit with code 1 if a metric is worse or has too few runs")
	command.RunE = app.runs(compare.execute)
	return command
}

func (c *perfCompare) execute(_ context.Context, paths []string) error {
	if err := checkReportPaths(paths, c.htmlPath); err != nil {
		return err
	}
	baseline, err := readSystem(paths[0], c.labels[0], "baseline")
	if err != nil {
		return err
	}
	report, err := readSystem(paths[1], c.labels[1], "candidate")
	if err != nil {
		return err
	}
	comparison := lab.Compare(baseline.Runs, report.Runs)
	if len(comparison.Differences) == 0 {
		return usageErrorf("the reports have no successful workload with the same name and rate in common")
	}
	results := comparison.Table(baseline.Runs[0].Label, report.Runs[0].Label)
	if baseline.Machine() != report.Machine() {
		comparison.Notes = append(comparison.Notes, "the baseline ran in a different environment: "+baseline.Machine())
	}
	failed := slices.ContainsFunc(report.Runs, func(r lab.Result) bool { return r.Error != "" })
	report.Runs = append(baseline.Runs, report.Runs...)
	notes := slices.Concat(comparison.Notes, report.Runs.OtherWarnings())
	comparison.Notes = append(comparison.Notes, report.Runs.Warnings()...)
	page := report.Page(chart.Section{Title: "Comparison", Callouts: comparison.Callouts(), Text: notes, Tables: []chart.Table{results}})
	err = errors.Join(lab.Save(c.htmlPath, page.WriteHTML), c.print(comparison, func() {
		c.printVerdicts(comparison.Callouts())
		c.printResults(results, notes)
	}))
	if c.failIfWorse && failed {
		return errors.Join(err, errors.New("a run of the candidate failed"))
	}
	if c.failIfWorse && slices.ContainsFunc(comparison.Differences, func(d lab.Difference) bool { return d.Verdict == lab.Worse || d.Verdict == lab.TooFewRuns }) {
		return errors.Join(err, errors.New("the candidate is worse, or has too few runs for a verdict"))
	}
	return err
}

// readSystem reads the runs of one system from a report and labels them with their role.
func readSystem(path, label, role string) (lab.Report, error) {
	report, err := lab.ReadReport(path)
	if err != nil {
		return report, usageErrorf("%w", err)
	}
	var labels []string
	for _, runs := range report.Runs.ByLabel() {
		labels = append(labels, runs[0].Label)
	}
	if label == "" && len(labels) == 1 {
		label = labels[0]
	}
	if report.Runs = report.Runs.Labelled(label); len(report.Runs) == 0 {
		return report, usageErrorf("select a system of %s with --%s: %s", path, role, printable(strings.Join(labels, ", ")))
	}
	for i := range report.Runs {
		report.Runs[i].Label = role + " (" + label + ")"
	}
	return report, nil
}
