package main

// BENCHMARKS.md and its plots are a pure function of the figures. The template has the prose, and every number and
// every statement of who is ahead comes from a method of page. These take a row as "name" or "name@case".

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"ringlog/internal/bench/chart"
)

const (
	pagePath    = "BENCHMARKS.md"
	notMeasured = "–"
)

//go:embed page.md.tmpl
var pageTemplate string

// guarantees are the comparisons with Kafka, in the order of a table's columns.
var guarantees = [...][2]string{{"ringlog", "kafka-fsync"}, {"ringlog-written", "kafka"}, {"ringlog", "kafka"}}

// tally counts the lines of the tables for one of the guarantees.
type tally struct{ Ahead, Undecided, Behind int }

type page struct {
	figures figures
	// Tallies are filled while the sections are rendered, for the conclusions.
	Tallies [len(guarantees)]tally
	err     error
}

// render returns the files by their paths.
func (f figures) render() (map[string][]byte, error) {
	parsed, err := template.New("sections").Parse(pageTemplate)
	if err != nil {
		return nil, err
	}
	p := &page{figures: f}
	var sections, conclusions bytes.Buffer
	err = errors.Join(parsed.Execute(&sections, p), parsed.ExecuteTemplate(&conclusions, "conclusions", p))
	files := p.plots()
	files[pagePath] = append(conclusions.Bytes(), sections.Bytes()...)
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
	for name, content := range files {
		err = errors.Join(err, saveAtomically(filepath.Join(root, name), func(w io.Writer) error { _, err := w.Write(content); return err }))
	}
	return errors.Join(err, saveAtomically(path, f.write))
}

func (p *page) runs(row, system string) []runFigures {
	name, only, _ := strings.Cut(row, "@")
	if _, known := definitionOf(name); !known || !slices.Contains(systemNames(), system) {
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
	}
	return s
}

// Median is marked if a run missed its rate.
func (p *page) Median(row, system, metric string) string {
	s := p.sample(row, system, metric)
	if len(s.values) < runsMin {
		return notMeasured
	}
	return chart.Number(s.median()) + strings.Repeat("†", min(s.missed, 1))
}

// Cell is the median and the range.
func (p *page) Cell(row, system, metric string) string {
	s, median := p.sample(row, system, metric), p.Median(row, system, metric)
	if len(s.values) < runsMin {
		return median
	}
	if low, high := chart.Number(slices.Min(s.values)), chart.Number(slices.Max(s.values)); low != high {
		return median + " (" + low + "-" + high + ")"
	}
	return median
}

// Ratio is in bold if system is worse than base.
func (p *page) Ratio(row, system, base, metric string) string {
	return ratio(p.sample(row, system, metric), p.sample(row, base, metric), metric, new(tally))
}

func ratio(s, base sample, metric string, count *tally) string {
	if min(len(s.values), len(base.values)) < runsMin {
		return notMeasured
	}
	value := s.median() / base.median()
	text := fmt.Sprintf("%.2f", value)
	if value < 0.01 {
		text = "<0.01"
	} else if value > 100 {
		text = ">100"
	} else if value >= 10 {
		text = fmt.Sprintf("%.0f", value)
	}
	better := value > 1 == higherIsBetter[metric]
	winnerMissedMore := better && s.missed > base.missed || !better && base.missed > s.missed
	switch {
	case !s.differsFrom(base), winnerMissedMore:
		count.Undecided++
		return "none"
	case better:
		count.Ahead++
		return text
	}
	count.Behind++
	return "**" + text + "**"
}

// Versus is the cells that compare Ringlog with Kafka.
func (p *page) Versus(row, metric string) string {
	var cells []string
	for i, pair := range guarantees {
		if isDefaults := i == len(guarantees)-1; !isDefaults {
			cells = append(cells, p.Cell(row, pair[0], metric), p.Cell(row, pair[1], metric))
		}
		cells = append(cells, ratio(p.sample(row, pair[0], metric), p.sample(row, pair[1], metric), metric, &p.Tallies[i]))
	}
	return strings.Join(cells, " | ")
}

// Defaults is Versus for a row in which fsync plays no part.
func (p *page) Defaults(row, metric string) string {
	compared := ratio(p.sample(row, "ringlog", metric), p.sample(row, "kafka", metric), metric, &p.Tallies[len(guarantees)-1])
	return p.Cell(row, "ringlog", metric) + " | " + p.Cell(row, "kafka", metric) + " | " + compared
}

// Parts is the cells that exchange one part at a time. The portable backend always runs with gnet.
func (p *page) Parts(row, metric string) string {
	text := p.Cell(row, "ringlog", metric)
	for _, pair := range [][2]string{{"ringlog-giouring", "ringlog"}, {"ringlog-gnet", "ringlog"}, {"ringlog-portable", "ringlog-gnet"}} {
		text += " | " + p.Cell(row, pair[0], metric) + " | " + p.Ratio(row, pair[0], pair[1], metric)
	}
	return text
}

// Sustained says in how many runs Ringlog carried the offered rate.
func (p *page) Sustained(row string) string {
	s := p.sample(row, "ringlog", "MB/s")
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

// MostStolen is the highest median steal time of Ringlog's runs in a row, and that row.
func (p *page) MostStolen() string {
	most, text := -1.0, notMeasured
	for _, d := range definitions() {
		if s := p.sample(d.name, "ringlog", "stolen cores"); len(s.values) > 0 && s.median() > most {
			most, text = s.median(), fmt.Sprintf("%.2f cores (`%s`)", s.median(), d.name)
		}
	}
	return text
}

// Conditions lists each origin and note once. An origin that only some rows have is followed by their names.
func (p *page) Conditions() (lines []string) {
	var notes []string
	rowsByOrigin := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(p.figures)) {
		row := p.figures[name]
		origin := fmt.Sprintf("Commit %s, measured on %s: %s", row.Commit, row.Date, row.Machine)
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
