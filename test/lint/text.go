package lint

import (
	"regexp"
	"slices"
	"strings"
)

// plantedSources is where this package's own tests keep text that breaks the
// rules.
const plantedSources = "test/lint/testdata/"

// unfinished are the marks of work left for another day, written in pieces so that this file does not match.
var unfinished = []string{"TO" + "DO", "FIX" + "ME", "X" + "XX", "HA" + "CK"}

var unfinishedWord = regexp.MustCompile(`\b(` + strings.Join(unfinished, "|") + `)\b`)

// checkUnfinished finds work left for another day.
func checkUnfinished(t *Tree) (findings []Finding) {
	return t.search(func(line string) (breach, remedy string) {
		if !slices.ContainsFunc(unfinished, func(mark string) bool { return strings.Contains(line, mark) }) {
			return "", "" // much faster than the regular expression
		}
		if found := unfinishedWord.FindString(line); found != "" {
			return "contains " + found, "finish it, or say in plain words what is not there and why"
		}
		return "", ""
	})
}

// search reports, for every text file but planted ones, the lines on which
// look finds something.
func (t *Tree) search(look func(line string) (breach, remedy string)) (findings []Finding) {
	for _, f := range t.Files {
		if strings.HasPrefix(f.Path, plantedSources) || f.Path == "go.sum" {
			continue
		}
		number := 0
		for line := range strings.Lines(string(f.Source)) {
			number++
			if breach, remedy := look(line); breach != "" {
				findings = append(findings, Finding{Path: f.Path, Line: number, Breach: breach, Remedy: remedy})
			}
		}
	}
	return findings
}
