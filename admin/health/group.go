package health

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Group is the problems of one kind that have the same remedy, as people see them. JSON and metrics list each problem.
type Group struct {
	// Problem is the first of them, with the distinct Fixes of all.
	Problem
	// Lines are the summaries. Those that differ only in their node are one line.
	Lines []Line
	// Losses says what the remedy's command gives up.
	Losses []string
}

// Line is a summary in a Group. First is the index of its first problem in the argument of Grouped.
type Line struct {
	First int
	// The text is before, the noun with the nodes, and after.
	before, noun, after string
	nodes               []string
}

func (l Line) String() string {
	switch last := len(l.nodes) - 1; last {
	case -1:
		return l.before
	case 0:
		return l.before + l.noun + " " + l.nodes[0] + l.after
	default:
		return fmt.Sprintf("%seach of %ss %s and %s%s", l.before, strings.ToLower(l.noun), strings.Join(l.nodes[:last], ", "), l.nodes[last], l.after)
	}
}

// nodeSubject matches a summary that is about one node or its disk.
var nodeSubject = regexp.MustCompile(`(?is)^(disk .*? of )?(broker|node|controller) (\d+)( .*)$`)

// Grouped groups problems, in the order of their first occurrence.
func Grouped(problems []Problem) (groups []Group) {
	for i, p := range problems {
		at := slices.IndexFunc(groups, func(g Group) bool { return g.Kind == p.Kind && g.Remedy == p.Remedy })
		if at < 0 {
			at, groups = len(groups), append(groups, Group{Problem: p})
			groups[at].Fixes = nil
		}
		groups[at].addSummary(i, p.Summary)
		groups[at].addFixes(p.Fixes)
	}
	return groups
}

func (g *Group) addSummary(index int, summary string) {
	line := Line{First: index, before: summary}
	if m := nodeSubject.FindStringSubmatch(summary); m != nil {
		line = Line{index, m[1], m[2], m[4], []string{m[3]}}
		for i, other := range g.Lines {
			if other.before == line.before && other.noun == line.noun && other.after == line.after {
				g.Lines[i].nodes = appendNew(other.nodes, m[3])
				return
			}
		}
	}
	g.Lines = append(g.Lines, line)
}

func (g *Group) addFixes(fixes []fix) {
	recommended := func(s step) bool {
		s.Node, s.Note = nil, ""
		interactive := strings.Replace(s.String(), " --yes", "", 1)
		return s.Command != nil && (strings.Contains(g.Remedy, s.String()) || strings.Contains(g.Remedy, interactive))
	}
	for _, f := range fixes {
		if !slices.ContainsFunc(g.Fixes, func(other fix) bool { return other.Loss == f.Loss && other.String() == f.String() }) {
			g.Fixes = append(g.Fixes, f)
		}
	}
	if at := slices.IndexFunc(fixes, func(f fix) bool { return slices.ContainsFunc(f.Steps, recommended) }); at >= 0 && fixes[at].LosesData {
		g.Losses = appendNew(g.Losses, fixes[at].Loss)
	}
}

func appendNew(texts []string, text string) []string {
	if slices.Contains(texts, text) {
		return texts
	}
	return append(texts, text)
}
