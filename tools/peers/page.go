package main

// BENCHMARKS.md and its plots are a pure function of the figures. The template has the prose, and every number and
// every statement of who is ahead comes from a method of page. These take a row as "name" or "name@case".

import (
	"bytes"
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"ringlog/internal/base/chart"
)

const (
	pagePath       = "BENCHMARKS.md"
	notMeasured    = "–"
	unfinishedMark = "‡"
)

//go:embed page.md.tmpl
var pageTemplate string

type page struct {
	figures figures
	err     error
}

// render returns the files by their paths.
func (f figures) render() (map[string][]byte, error) {
	parsed, err := template.New("page").Parse(pageTemplate)
	if err != nil {
		return nil, err
	}
	p := &page{figures: f}
	var text bytes.Buffer
	err = parsed.Execute(&text, p)
	files := p.plots()
	files[pagePath] = text.Bytes()
	return files, errors.Join(err, p.err)
}

// publish adds outcomes to the figures under root, and renders them there.
func publish(root, commit string, all outcomes) error {
	path := filepath.Join(root, figuresPath)
	f, err := readFigures(path)
	if err != nil {
		return err
	}
	if f.update(commit, all); len(f) == 0 {
		return fmt.Errorf("%s has no figures, and no row was measured whole", path)
	}
	files, err := f.render()
	if err != nil {
		return err
	}
	readme, err := os.ReadFile(filepath.Join(root, readmePath))
	if err == nil {
		files[readmePath] = f.withHeadline(readme)
	} else if errors.Is(err, fs.ErrNotExist) { // root is a directory of raw results
		err = nil
	}
	for name, content := range files {
		err = errors.Join(err, saveAtomically(filepath.Join(root, name), func(w io.Writer) error { _, err := w.Write(content); return err }))
	}
	return errors.Join(err, saveAtomically(path, f.write))
}

func (p *page) runs(row, system string) []runFigures {
	name, only, _ := strings.Cut(row, "@")
	if _, known := definitionOf(name); !known || !slices.Contains(append(systemNames(), strings.Fields(storeSystems)...), system) {
		p.err = fmt.Errorf("the page has an unknown row or system: %s, %s", row, system)
	}
	return slices.DeleteFunc(slices.Clone(p.figures[name].Runs), func(r runFigures) bool { return r.System != system || only != "" && r.Case != only })
}

func (p *page) sample(row, system, metric string) (s sample) {
	if _, known := higherIsBetter[metric]; !known {
		p.err = fmt.Errorf("the page has an unknown metric: %s", metric)
	}
	for _, r := range p.runs(row, system) {
		if value, measured := r.Values[metric]; measured {
			s.values = append(s.values, value)
		}
		if r.Missed {
			s.missed++
		}
		if r.Values[unfinishedMetric] > 0 {
			s.unfinished = true
		}
	}
	return s
}

// Median is marked if a run missed its rate or did not finish.
func (p *page) Median(row, system, metric string) string {
	s := p.sample(row, system, metric)
	name, _, _ := strings.Cut(row, "@")
	if d, _ := definitionOf(name); len(s.values) < d.method.runsNeeded() {
		return notMeasured
	}
	text := chart.Number(s.median()) + strings.Repeat("†", min(s.missed, 1))
	if s.unfinished {
		text += unfinishedMark
	}
	return text
}

// Millions is the median rate in millions of records per second.
func (p *page) Millions(row, system string) string {
	s := p.sample(row, system, "k records/s")
	if len(s.values) < runsMin {
		return notMeasured
	}
	return fmt.Sprintf("%.1f", s.median()/1000)
}

// Has reports whether a row has been published.
func (p *page) Has(row string) bool { return len(p.figures[row].Runs) > 0 }

// Unfinished reports whether a run of a row reached its time limit.
func (p *page) Unfinished(row string) bool {
	return slices.ContainsFunc(p.figures[row].Runs, func(r runFigures) bool { return r.Values[unfinishedMetric] > 0 })
}

// Cell is the median and the range.
func (p *page) Cell(row, system, metric string) string {
	s, median := p.sample(row, system, metric), p.Median(row, system, metric)
	if median == notMeasured {
		return median
	}
	if low, high := chart.Number(slices.Min(s.values)), chart.Number(slices.Max(s.values)); low != high {
		return median + " (" + low + "-" + high + ")"
	}
	return median
}

// Pauses is the cells that relate a system's latency to the machine's pauses.
func (p *page) Pauses(row, system string) string {
	cells := []string{p.Sustained(row, system), p.Cell(row, system, "p50"), p.Cell(row, system, "p99"), p.Cell(row, system, "% paused")}
	for _, metric := range []string{"pauses", "pauses on grid"} {
		var sum float64
		for _, count := range p.sample(row, system, metric).values {
			sum += count
		}
		cells = append(cells, fmt.Sprint(sum))
	}
	return strings.Join(cells, " | ")
}

// Sustained says in how many runs a system carried the offered rate.
func (p *page) Sustained(row, system string) string {
	s := p.sample(row, system, "MB/s")
	return fmt.Sprintf("%d of %d runs", len(s.values)-s.missed, len(s.values))
}

// limit is the most frequent verdict of Ringlog's runs.
func (p *page) limit(row string) string {
	counts, most := map[string]int{}, notMeasured
	for _, r := range p.runs(row, "ringlog") {
		if counts[r.Limit.Phrase()]++; counts[r.Limit.Phrase()] > counts[most] {
			most = r.Limit.Phrase()
		}
	}
	return most
}

// Link is the cells of a case of the NIC lab.
func (p *page) Link(name string) string {
	row := "links@" + name
	return p.Cell(row, "ringlog", "MB/s") + " | " + p.Median(row, "ringlog", "planned MB/s") + " | " + p.limit(row) + " | " + p.Median(row, "ringlog", "% disk busy") + " %"
}

// MostStolen is the highest median steal time of Ringlog's runs in one case of a row, and that row.
func (p *page) MostStolen() string {
	most, text := -1.0, notMeasured
	for _, d := range definitions() {
		for _, name := range p.cases(d.name) {
			if s := p.sample(d.name+"@"+name, "ringlog", "stolen cores"); len(s.values) > 0 && s.median() > most {
				most, text = s.median(), fmt.Sprintf("%.2f cores (`%s`)", s.median(), d.name)
			}
		}
	}
	return text
}

// build names what was measured. The commit may precede the release that has the number.
func (r rowFigures) build() string {
	return fmt.Sprintf("Ringlog %s at commit %s", r.Version, r.Commit)
}

// mostFrequent returns the value of a property that the most rows have.
func (p *page) mostFrequent(property func(rowFigures) string) (most string) {
	counts := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(p.figures)) {
		value := property(p.figures[name])
		counts[value]++
		if counts[value] > counts[most] {
			most = value
		}
	}
	return most
}

// MainBuild is the build that the most rows are from.
func (p *page) MainBuild() string { return p.mostFrequent(rowFigures.build) }

// OtherOrigins has a paragraph for the rows of a section whose build or machine is not that of most rows.
func (p *page) OtherOrigins(name string) (text string) {
	mainBuild, mainMachine := p.MainBuild(), p.mostFrequent(func(r rowFigures) string { return r.Machine })
	titlesByOrigin := map[string][]string{}
	for _, d := range p.section(name).rows {
		row, published := p.figures[d.name]
		origin := row.build()
		if row.Machine != mainMachine {
			origin += ", on [another machine or system](#conditions)"
		}
		if published && origin != mainBuild {
			titlesByOrigin[origin] = append(titlesByOrigin[origin], cmp.Or(d.title, d.name))
		}
	}
	for _, origin := range slices.Sorted(maps.Keys(titlesByOrigin)) {
		text += fmt.Sprintf("\n\nMeasured with %s: %s.", origin, strings.Join(titlesByOrigin[origin], "; "))
	}
	return text
}

// Conditions lists each origin and note once. An origin that only some rows have is followed by their names.
func (p *page) Conditions() (lines []string) {
	var notes []string
	rowsByOrigin := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(p.figures)) {
		row := p.figures[name]
		origin := fmt.Sprintf("%s, measured on %s: %s", row.build(), row.Date, row.Machine)
		rowsByOrigin[origin], notes = append(rowsByOrigin[origin], name), appendNew(notes, row.Notes...)
	}
	for _, origin := range slices.Sorted(maps.Keys(rowsByOrigin)) {
		if rows := rowsByOrigin[origin]; 2*len(rows) <= len(p.figures) {
			origin += " Only " + strings.Join(rows, ", ") + "."
		}
		lines = append(lines, origin)
	}
	return append(lines, notes...)
}
