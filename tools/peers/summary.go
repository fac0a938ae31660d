package main

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ringlog/internal/bench/chart"
)

// summary is the formatted content of some outcomes. The terminal shows all of it, and the two pages divide it.
type summary struct {
	tables   string // Markdown from programs that summarise their own runs
	overview chart.Table
	measures []measureLine
	// ownLength is set if runs may not have the length of the profile.
	ownLength bool

	omitted, losses, warnings       []string
	ratios, rounds, stalls, methods []string
}

// measureLine is a figure with its median and range.
type measureLine struct {
	name, result string
	runs         int
}

// These columns of the overview, and these measures, are left to the page of details.
var (
	detailColumns = []string{"runs", "TCP", "blocks", "end-to-end p99 ms", "generator lateness p99 ms", "broker CPU seconds per delivered GB"}
	detailMeasure = regexp.MustCompile(`^System calls per produce|^System calls .* shards$|serial stage`)
)

// whole returns everything, with one line for each measure.
func (s summary) whole() string {
	measures := chart.Table{Header: []string{"measure", "runs", "result"}}
	for _, m := range s.measures {
		measures.Rows = append(measures.Rows, []string{m.name, strconv.Itoa(m.runs), m.result})
	}
	return s.tables + tableText(s.overview) + tableText(measures) + s.caveats() + s.background()
}

// divide returns the main figures with their ratios and caveats, and the rest.
func (s summary) divide(usualRuns int) (results, details string) {
	var headline, rest []measureLine
	for _, m := range s.measures {
		if detailMeasure.MatchString(m.name) {
			rest = append(rest, m)
		} else {
			headline = append(headline, m)
		}
	}
	return s.tables + s.overviewText(false, usualRuns) + measureTables(headline, usualRuns) + s.caveats(),
		s.overviewText(true, usualRuns) + measureTables(rest, usualRuns) + s.background()
}

func (s summary) caveats() string {
	return list("Ratios:", s.ratios) + list("Not measured:", s.omitted) + list("Where Ringlog is behind:", s.losses) + list("Warnings:", s.warnings)
}

func (s summary) background() string {
	return list("p99 of each round, in ms:", s.rounds) +
		list("From the brokers' record of stalls, with shares of the time of slow requests:", s.stalls) + list("Workloads:", s.methods)
}

// overviewText returns the workload and the system, with either the detail columns or the others.
// The runs are always shown if a row has an unusual number of them.
func (s summary) overviewText(details bool, usualRuns int) string {
	shared, runs := []string{"workload", "system"}, slices.Index(s.overview.Header, "runs")
	if s.ownLength || slices.ContainsFunc(s.overview.Rows, func(row []string) bool { return !strings.HasPrefix(row[runs], strconv.Itoa(usualRuns)+" ") }) {
		shared = append(shared, "runs")
	}
	selected := func(row []string) (cells []string) {
		for i, column := range s.overview.Header {
			if slices.Contains(shared, column) || slices.Contains(detailColumns, column) == details {
				cells = append(cells, row[i])
			}
		}
		return cells
	}
	table := chart.Table{Header: selected(s.overview.Header)}
	for _, row := range s.overview.Rows {
		table.Rows = append(table.Rows, selected(row))
	}
	return tableText(table)
}

// measureTables reads each name as "subject, column". Subjects that have the same columns, at least two, share
// a table. The other measures follow with one line each.
func measureTables(measures []measureLine, usualRuns int) (text string) {
	label := func(name string, m measureLine) string {
		if m.runs != usualRuns {
			name += " (n=" + strconv.Itoa(m.runs) + ")"
		}
		return name
	}
	var subjects []string
	subjectOf, columns, cells := map[string]string{}, map[string][]string{}, map[string][]string{}
	for _, m := range measures {
		if i := strings.LastIndex(m.name, ", "); i >= 0 {
			subject := label(m.name[:i], m)
			subjects, subjectOf[m.name] = appendNew(subjects, subject), subject
			columns[subject], cells[subject] = append(columns[subject], m.name[i+2:]), append(cells[subject], m.result)
		}
	}
	shown := map[string]bool{}
	for _, first := range subjects {
		alike := slices.DeleteFunc(slices.Clone(subjects), func(s string) bool { return !slices.Equal(columns[s], columns[first]) })
		if shown[first] || len(alike) < 2 || len(columns[first]) < 2 {
			continue
		}
		table := chart.Table{Header: append([]string{"measure"}, columns[first]...)}
		for _, subject := range alike {
			table.Rows, shown[subject] = append(table.Rows, append([]string{subject}, cells[subject]...)), true
		}
		text += tableText(table)
	}
	rest := chart.Table{Header: []string{"measure", "result"}}
	for _, m := range measures {
		if !shown[subjectOf[m.name]] {
			rest.Rows = append(rest.Rows, []string{label(m.name, m), m.result})
		}
	}
	return text + tableText(rest)
}

func tableText(table chart.Table) string {
	if len(table.Rows) == 0 {
		return ""
	}
	return "\n" + table.Markdown()
}
