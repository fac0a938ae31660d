package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/internal/bench/chart"
	"ringlog/internal/bench/lab"
)

const plotDirectory = "docs/plots"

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
				if medians(d).behind() && !strings.HasPrefix(pair[1], "bare") && pair[1] != "ringlog" {
					metrics = append(metrics, medians(d).String())
				}
			}
			if metrics != nil {
				lines = append(lines, fmt.Sprintf("%s, %s against %s: %s", row[0].Workload.Title(), pair[0], pair[1], strings.Join(metrics, "; ")))
			}
		}
	}
	return lines
}

// ratios compares the systems in the metric that the row is about.
func (o outcome) ratios() (lines []string) {
	row, _ := definitionOf(o.Row)
	for _, pair := range pairings {
		for _, d := range lab.Compare(o.Report.Runs.Labelled(pair[1]), o.Report.Runs.Labelled(pair[0])).Differences {
			if d.Metric == row.ratio {
				line := fmt.Sprintf("%s, %s over %s: %s", o.Row, pair[0], pair[1], medians(d))
				for _, label := range pair {
					if len(o.Report.Runs.Labelled(label).Warnings()) > 0 {
						line += "; see the warnings for " + label
					}
				}
				lines = append(lines, line)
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

// markdown has the figures of the outcomes and how each was measured.
func (all outcomes) markdown() (text string) {
	runs, figures := all.report().Runs, chart.Table{Header: []string{"measure", "runs", "result"}}
	var methods, rounds, causes, omitted, ratios, warnings []string
	for _, row := range runs.ByWorkload() {
		w := slices.MaxFunc(row, func(a, b lab.Result) int { return cmp.Compare(a.Workload.WarmUp.Duration, b.Workload.WarmUp.Duration) }).Workload
		method := w.Name + ": " + w.Caption()
		if w.Scanners > 0 {
			method += fmt.Sprintf(". %d consumers read the same %d MB repeatedly", w.Scanners*w.Consumers, w.PrefillBytes/1e6)
		}
		methods = appendNew(methods, method)
		for _, system := range row.ByLabel() {
			if w.Replicas > 1 && w.Rate > 0 {
				rounds = append(rounds, fmt.Sprintf("%s, %s: %s", w.Title(), system[0].Label, p99ByRound(system)))
			}
		}
	}
	for _, o := range all {
		for _, f := range o.Figures {
			figures.Rows = append(figures.Rows, []string{f.Name, fmt.Sprint(len(f.Values)), lab.Spread(f.Values)})
		}
		for _, name := range slices.Sorted(maps.Keys(o.SlowTime)) {
			causes = append(causes, fmt.Sprintf("%s: %s", name, o.SlowTime[name]))
		}
		for _, reason := range o.Omitted {
			omitted = append(omitted, o.Row+": "+reason)
		}
		ratios = append(ratios, o.ratios()...)
		if o.Table != "" {
			text += "\n" + o.Table + "\n"
		}
		if o.Method != "" {
			methods = append(methods, o.Row+": "+o.Method)
		}
		for _, warning := range o.Warnings {
			warnings = append(warnings, o.Row+": "+warning)
		}
		if !o.Complete {
			warnings = append(warnings, o.Row+" did not complete")
		}
	}
	if len(runs) > 0 {
		text += "\n" + runs.Overview().Markdown()
	}
	if len(figures.Rows) > 0 {
		text += "\n" + figures.Markdown()
	}
	return text + list("Not measured:", omitted) + list("Ratios:", ratios) +
		list("p99 of each round, in ms:", rounds) + list("From the brokers' record of stalls:", append(runs.LongestStalls(), causes...)) + list("Where Ringlog is behind:", losses(runs)) +
		list("Warnings:", append(warnings, runs.Warnings()...)) + list("Workloads:", methods)
}

func p99ByRound(runs lab.Runs) string {
	var values []string
	for _, r := range runs {
		if r.Error == "" && r.Produce.Latency != nil {
			values = append(values, chart.Number(float64(r.Produce.Latency.P99)/1000))
		}
	}
	return strings.Join(values, ", ")
}

// plots returns the charts of a page by file name.
func plots(runs lab.Runs) map[string]chart.Chart {
	// Reads and single-record requests would not fit on the same scale.
	batched := runs.Filter(func(r lab.Result) bool { return r.Workload.Producers > 0 && r.Workload.Depth > 1 }).ThroughputPlot()
	batched.YLabel = "MB/s produced (ringlog, baseline, bare and *-fsync acknowledge after fsync)"
	latency := medianRuns(runs.Filter(func(r lab.Result) bool { return r.Workload.Name == "latency" })).PercentilePlot()
	latency.Title += " at 100 MB/s, median run (ringlog and bare fsync)"
	return map[string]chart.Chart{"peers-throughput.svg": batched, "peers-latency.svg": latency}
}

const pageIntroduction = `# Benchmarks

Every figure was measured at commit %s by ` + "`make benchmarks`" + ` with the %s profile, which also generates this page.
A section that names a commit was measured again at that commit.
[Benchmarking](docs/benchmarking.md#published-results) describes the systems, the method and its limits.
Results are the median [minimum..maximum] of interleaved runs. Clients and brokers share the cores and the disk,
so compare figures within a workload; absolute rates do not transfer. Ratios between systems are of these medians.
The lists of where Ringlog is behind cover throughput, latency and CPU in the tables with a *system* column. They omit memory and the bare server.
`

// writePage writes BENCHMARKS.md and its plots under root.
func (o *options) writePage(root, commit string, all outcomes) error {
	report := all.report()
	page := fmt.Sprintf(pageIntroduction, commit, o.profile) + list("Measured on "+report.Machine(), report.Notes)
	dir := filepath.Join(root, plotDirectory)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	charts := plots(report.Runs)
	for _, name := range slices.Sorted(maps.Keys(charts)) {
		path := plotDirectory + "/" + name
		if err := os.WriteFile(filepath.Join(root, path), charts[name].SVG(), 0o644); err != nil {
			return err
		}
		page += fmt.Sprintf("\n![%s](%s)\n", charts[name].Title, path)
	}
	for _, s := range sections {
		if text, _ := o.sectionText(s, all); text != "" {
			page += s.heading() + text
		}
	}
	return os.WriteFile(filepath.Join(root, "BENCHMARKS.md"), []byte(page), 0o644)
}

func (s section) heading() string { return "\n## " + s.title + "\n\n" }

// sectionText returns what follows a section's heading, and whether all its rows were measured.
func (o *options) sectionText(s section, all outcomes) (text string, whole bool) {
	own := slices.DeleteFunc(slices.Clone(all), func(o outcome) bool { return !s.has(o.Row) })
	var missing []string
	for _, d := range s.rows {
		if o.inProfile(d) && !slices.ContainsFunc(own, func(o outcome) bool { return o.Row == d.name }) {
			missing = append(missing, d.name)
		}
	}
	if len(own) == 0 && missing == nil {
		return "", false
	}
	if text = s.text + "\n" + own.markdown(); missing != nil {
		text += "\nNot measured: " + strings.Join(missing, ", ") + ".\n"
	}
	return text, missing == nil
}

// updatePage replaces the sections of an existing BENCHMARKS.md whose rows were all measured, and keeps the rest.
func (o *options) updatePage(root, commit string, all outcomes) error {
	path := filepath.Join(root, "BENCHMARKS.md")
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	page := string(old)
	for _, s := range sections {
		text, whole := o.sectionText(s, all)
		if !whole {
			continue
		}
		before, after, _ := strings.Cut(page, s.heading())
		page = before + s.heading() + fmt.Sprintf("Measured at commit %s with the %s profile. ", commit, o.profile) + text
		page += environmentIfChanged(before, all)
		if next := strings.Index(after, "\n## "); next >= 0 {
			page += after[next:]
		}
	}
	return os.WriteFile(path, []byte(page), 0o644)
}

// environmentIfChanged describes the machine and the systems of a section, unless the page's introduction does.
func environmentIfChanged(page string, all outcomes) string {
	report := all.report()
	introduction, _, _ := strings.Cut(page, "\n## ")
	text := list("Measured on "+report.Machine(), report.Notes)
	if strings.Contains(introduction, text) {
		return ""
	}
	return text
}
