package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/internal/bench/chart"
	"ringlog/internal/bench/lab"
)

const (
	plotDirectory = "docs/plots"
	// mainSection is the one whose first plot the README shows.
	mainSection = "peers"
)

func comparisonSection(runs lab.Runs) chart.Section {
	section := chart.Section{Title: "Comparisons"}
	for _, pair := range pairings {
		if c := lab.Compare(runs.Labelled(pair[1]), runs.Labelled(pair[0])); len(c.Differences) > 0 {
			section.Tables = append(section.Tables, c.Table(pair[1], pair[0]))
		}
	}
	return section
}

func comparisonsMarkdown(runs lab.Runs) (text string) {
	for _, table := range comparisonSection(runs).Tables {
		text += table.Markdown() + "\n"
	}
	return text
}

// losses lists the metrics in which another broker did better than Ringlog.
func losses(runs lab.Runs) (lines []string) {
	for _, row := range runs.ByWorkload() {
		for _, pair := range pairings {
			var metrics []string
			for _, d := range lab.Compare(row.Labelled(pair[1]), row.Labelled(pair[0])).Differences {
				if d.Behind && pair[1] != "bare" {
					metrics = append(metrics, fmt.Sprintf("%s x %s (%s)", d.Metric, chart.Number(d.Ratio), d.Verdict))
				}
			}
			if metrics != nil {
				lines = append(lines, fmt.Sprintf("%s, %s against %s: %s", row[0].Workload.Title(), pair[0], pair[1], strings.Join(metrics, "; ")))
			}
		}
	}
	return lines
}

func list(title string, items []string) string {
	if len(items) == 0 {
		return ""
	}
	return "\n" + title + "\n\n- " + strings.Join(items, "\n- ") + "\n"
}

func markdown(report lab.Report) string {
	var workloads []string
	for _, row := range report.Runs.ByWorkload() {
		workloads = appendNew(workloads, row[0].Workload.Name+": "+row[0].Workload.Caption())
	}
	return "Median [minimum..maximum] of interleaved runs.\n\n" + report.Runs.Overview().Markdown() +
		list("Where Ringlog is behind:", losses(report.Runs)) + list("Warnings:", report.Runs.Warnings()) +
		list("Workloads:", workloads) + list("Measured on "+report.Machine(), report.Notes)
}

type plot struct {
	name string
	chart.Chart
}

func plots(runs lab.Runs) []plot {
	// Reads and single-record requests would not fit on the same scale.
	batched := runs.Filter(func(r lab.Result) bool { return r.Workload.Producers > 0 && r.Workload.Depth > 1 }).ThroughputPlot()
	batched.YLabel = "MB/s produced (ringlog, bare and *-fsync acknowledge after fsync)"
	all := []plot{{"throughput", batched}, {"load", runs.LoadPlot()}}
	if paced := runs.Filter(func(r lab.Result) bool { return r.Workload.Rate > 0 }).ByWorkload(); len(paced) > 0 {
		percentiles := paced[0].PercentilePlot()
		percentiles.Title += ": " + paced[0][0].Workload.Title()
		all = append(all, plot{"latency", percentiles})
	}
	return slices.DeleteFunc(all, plot.Empty)
}

// checkSection rejects a misspelt -section before anything is measured.
func (o *options) checkSection() error {
	if !o.publish {
		return nil
	}
	page, err := os.ReadFile("BENCHMARKS.md")
	if marker := "<!-- begin " + o.section + " -->"; err == nil && !strings.Contains(string(page), marker) {
		return fmt.Errorf("BENCHMARKS.md has no %s", marker)
	}
	return err
}

// publish regenerates a section of BENCHMARKS.md and its plots in the repository at root.
func publish(root, section string, report lab.Report) error {
	images, files := "", map[string][]byte{}
	for _, p := range plots(report.Runs) {
		path := fmt.Sprintf("%s/%s-%s.svg", plotDirectory, section, p.name)
		images, files[path] = images+fmt.Sprintf("![%s](%s)\n\n", p.Title, path), p.SVG()
	}
	if err := chart.ReplaceSection(filepath.Join(root, "BENCHMARKS.md"), section, images+markdown(report)); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(root, plotDirectory), 0o755); err != nil {
		return err
	}
	for path, image := range files {
		if err := os.WriteFile(filepath.Join(root, path), image, 0o644); err != nil {
			return err
		}
	}
	if first, _, found := strings.Cut(images, "\n"); found && section == mainSection {
		return chart.ReplaceSection(filepath.Join(root, "README.md"), section, first)
	}
	return nil
}
