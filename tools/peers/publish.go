package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/internal/bench/chart"
	"ringlog/internal/bench/lab"
)

const (
	plotDirectory  = "docs/plots"
	latencyPlot    = "peers-latency.svg"
	throughputPlot = "peers-throughput.svg"
	resultsPage    = "BENCHMARKS.md"
	detailsPage    = "docs/internals/measurements.md"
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
				if medians(d).behind() && !strings.HasPrefix(pair[1], "bare") && !strings.HasPrefix(pair[1], "ringlog") {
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
func (all outcomes) markdown() string { return all.summary().whole() }

func (all outcomes) summary() summary {
	runs := all.report().Runs
	s := summary{overview: runs.Overview(), losses: losses(runs), stalls: runs.LongestStalls()}
	if slices.ContainsFunc(runs, ranOnVolume) {
		s.overview, s.ownLength = runs.DeviceOverview(), true
	}
	for _, row := range runs.ByWorkload() {
		w := slices.MaxFunc(row, func(a, b lab.Result) int { return cmp.Compare(a.Workload.WarmUp.Duration, b.Workload.WarmUp.Duration) }).Workload
		method := w.Name + ": " + w.Caption()
		if w.Scanners > 0 {
			method += fmt.Sprintf(". %d consumers read the same %d MB repeatedly", w.Scanners*w.Consumers, w.PrefillBytes/1e6)
		}
		s.methods = appendNew(s.methods, method)
		for _, system := range row.ByLabel() {
			if w.Replicas > 1 && w.Rate > 0 {
				s.rounds = append(s.rounds, fmt.Sprintf("%s, %s: %s", w.Title(), system[0].Label, p99ByRound(system)))
			}
		}
	}
	for _, o := range all {
		for _, f := range o.Figures {
			s.measures = append(s.measures, measureLine{f.Name, lab.Spread(f.Values), len(f.Values)})
		}
		for _, name := range slices.Sorted(maps.Keys(o.SlowTime)) {
			s.stalls = append(s.stalls, fmt.Sprintf("%s: %s", name, o.SlowTime[name]))
		}
		for _, reason := range o.Omitted {
			s.omitted = append(s.omitted, o.Row+": "+reason)
		}
		s.ratios = append(s.ratios, o.ratios()...)
		if o.Table != "" {
			s.tables += "\n" + o.Table + "\n"
		}
		if o.Method != "" {
			s.methods = append(s.methods, o.Row+": "+o.Method)
		}
		for _, warning := range o.Warnings {
			s.warnings = append(s.warnings, o.Row+": "+warning)
		}
		if !o.Complete {
			s.warnings = append(s.warnings, o.Row+" did not complete")
		}
	}
	s.warnings = append(s.warnings, runs.Warnings()...)
	return s
}

func ranOnVolume(r lab.Result) bool {
	d, _ := definitionOf(r.Workload.Name)
	return d.volume.Limited()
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

// savePlots writes those charts under root whose section is on the list.
func savePlots(root string, runs lab.Runs, measured []section) error {
	// Reads and single-record requests would not fit on the same scale.
	batched := runs.Filter(func(r lab.Result) bool {
		d, _ := definitionOf(r.Workload.Name)
		return r.Workload.Producers > 0 && r.Workload.Depth > 1 && !ranOnVolume(r) && d.maxP99 == 0 && !d.stockClient
	}).ThroughputPlot()
	batched.YLabel = "MB/s produced (ringlog, baseline, bare, *-durable and *-fsync acknowledge after fsync)"
	latency := medianRuns(runs.Filter(func(r lab.Result) bool { return r.Workload.Name == "latency" })).PercentilePlot()
	latency.Title += " at 100 MB/s, median run (ringlog and bare fsync)"
	err := os.MkdirAll(filepath.Join(root, plotDirectory), 0o755)
	for name, plot := range map[string]chart.Chart{throughputPlot: batched, latencyPlot: latency} {
		if slices.ContainsFunc(measured, func(s section) bool { return strings.Contains(s.text, name) }) {
			err = errors.Join(err, os.WriteFile(filepath.Join(root, plotDirectory, name), plot.SVG(), 0o644))
		}
	}
	return err
}

const resultsIntroduction = `# Benchmarks

` + "`make benchmarks`" + ` generates this page. It measured at commit %s with the %s profile, unless a section names another.
Results are the median [minimum..maximum] of %d interleaved runs, unless stated otherwise. Clients and brokers share the cores and the disk,
so compare figures within a workload; absolute rates do not transfer. The lists of where Ringlog is behind give ratios of medians
for the tables with a *system* column, without memory and the bare server.
Ringlog has its default of one shard per four cores, so a single shard on two cores, unless a system or measure names another count.

[Measurement details](docs/internals/measurements.md) has each section's commands, workloads and further figures.
[Benchmarking](docs/benchmarking.md#published-results) describes the systems and the method's limits.
`

const detailsIntroduction = `# Measurement details

` + "`make benchmarks`" + ` generates this page together with [BENCHMARKS.md](../../BENCHMARKS.md), which has the main figures and the warnings.
It measured at commit %s with the %s profile, unless a section names another.
Results are the median [minimum..maximum] of %d runs, unless stated otherwise. Ratios are of the medians.
`

// writePage writes both pages and the plots under root.
func (o *options) writePage(root, commit string, all outcomes) error {
	report := all.report()
	machine := list("Measured on "+report.Machine(), report.Notes)
	pages := map[string]string{
		resultsPage: fmt.Sprintf(resultsIntroduction, commit, o.profile, o.profile.usualRuns()) + machine,
		detailsPage: fmt.Sprintf(detailsIntroduction, commit, o.profile, o.profile.usualRuns()) + machine,
	}
	if err := errors.Join(os.MkdirAll(filepath.Join(root, filepath.Dir(detailsPage)), 0o755), savePlots(root, report.Runs, sections)); err != nil {
		return err
	}
	for _, s := range sections {
		texts, _ := o.sectionText(s, all)
		for name, text := range texts {
			if text != "" {
				pages[name] += s.heading() + text
			}
		}
	}
	return savePages(root, pages)
}

func savePages(root string, pages map[string]string) (err error) {
	for name, text := range pages {
		err = errors.Join(err, os.WriteFile(filepath.Join(root, name), []byte(text), 0o644))
	}
	return err
}

func (s section) heading() string { return "\n## " + s.title + "\n" }

// layout returns what follows the section's heading, by page.
func (s section) layout(content summary, p profile) map[string]string {
	results, details := content.divide(p.usualRuns())
	results = "\n" + s.text + "\n" + results
	if slices.Contains(detailSections, s.name) {
		return map[string]string{detailsPage: results + details}
	}
	return map[string]string{resultsPage: results, detailsPage: details}
}

func (s section) own(all outcomes) outcomes {
	return slices.DeleteFunc(slices.Clone(all), func(o outcome) bool { return !s.has(o.Row) })
}

// sectionText returns the layout of a section, and whether all its rows were measured.
func (o *options) sectionText(s section, all outcomes) (texts map[string]string, whole bool) {
	own := s.own(all)
	var missing []string
	for _, d := range s.rows {
		if o.inProfile(d) && !slices.ContainsFunc(own, func(o outcome) bool { return o.Row == d.name }) {
			missing = append(missing, d.name)
		}
	}
	if len(own) == 0 && missing == nil {
		return nil, false
	}
	content := own.summary()
	content.omitted = append(content.omitted, missing...)
	return s.layout(content, o.profile), missing == nil
}

// updatePage replaces the sections of both existing pages whose rows were all measured, and keeps the rest.
func (o *options) updatePage(root, commit string, all outcomes) error {
	pages := map[string]string{}
	for _, name := range []string{resultsPage, detailsPage} {
		old, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return err
		}
		pages[name] = string(old)
	}
	origin := fmt.Sprintf("\nMeasured at commit %s with the %s profile (n=%d unless stated).\n", commit, o.profile, o.profile.usualRuns())
	var measured []section
	for _, s := range sections {
		texts, whole := o.sectionText(s, all)
		if !whole {
			continue
		}
		measured = append(measured, s)
		for name, text := range texts {
			before, after, _ := strings.Cut(pages[name], s.heading())
			pages[name] = before + s.heading() + origin + text + environmentIfChanged(before, s.own(all))
			if next := strings.Index(after, "\n## "); next >= 0 {
				pages[name] += after[next:]
			}
		}
	}
	for name, introduction := range map[string]string{resultsPage: resultsIntroduction, detailsPage: detailsIntroduction} {
		pages[name] = hoistOrigin(pages[name], fmt.Sprintf(introduction, commit, o.profile, o.profile.usualRuns()), origin, all.report().Machine())
	}
	return errors.Join(savePages(root, pages), savePlots(root, all.report().Runs, measured))
}

// hoistOrigin gives a page a new introduction once all its sections have been measured again with one origin and machine.
func hoistOrigin(page, introduction, origin, machine string) string {
	measuredOn, count := "\nMeasured on "+machine+"\n", strings.Count(page, "\n## ")
	_, rest, _ := strings.Cut(page, "\n## ")
	if count == 0 || strings.Count(rest, origin) != count || strings.Count(rest, measuredOn) != count {
		return page
	}
	return introduction + measuredOn + "\n## " + strings.NewReplacer(origin, "", measuredOn, "\nConditions:\n").Replace(rest)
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
