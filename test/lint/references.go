package lint

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// numbered is a list of the docs whose items comments call by number.
type numbered struct {
	page    string
	item    *regexp.Regexp // an item of the list; its group is the number
	mention *regexp.Regexp // a mention of items in a comment; its group has the numbers
}

var numberedLists = []numbered{
	{enginePage, regexp.MustCompile(`^(\d+)\. `), regexp.MustCompile(`(?i)\brules? ((?:\d+|,| |to|and)+)`)},
	{blackBoxPage, regexp.MustCompile(`^\| (\d+) \|`), regexp.MustCompile(`(?i)\bblack-box ((?:\d+|,| |to|and)+)`)},
	{scenariosPage, regexp.MustCompile(`^\| (\d+) \|`), regexp.MustCompile(`(?i)\bscenarios? ((?:\d+|,| |to|and)+)`)},
}

// elsewhere is how a comment calls an item of a list that no page of ours has.
var elsewhere = regexp.MustCompile(`(?i)\b(?:item|clause|contract)s? [a-z]?\d+[a-z]?\b`)

var number = regexp.MustCompile(`\d+`)

// checkReferences looks up every rule and scenario that a comment calls by its
// number: a number that nobody can look up says nothing.
func checkReferences(t *Tree) (findings []Finding) {
	comments := commentsWithDigits(t)
	for _, list := range numberedLists {
		known := map[int]bool{}
		if page := t.file(list.page); page != nil {
			for line := range strings.Lines(string(page.Source)) {
				if item := list.item.FindStringSubmatch(line); item != nil {
					known[toNumber(item[1])] = true
				}
			}
		}
		for _, c := range comments {
			for _, mention := range list.mention.FindAllStringSubmatch(c.text, -1) {
				for _, text := range number.FindAllString(mention[1], -1) {
					if !known[toNumber(text)] {
						findings = append(findings, Finding{Path: c.path, Line: c.line,
							Breach: fmt.Sprintf("%q calls number %s, which %s does not have", strings.TrimSpace(mention[0]), text, list.page),
							Remedy: "add it there, or say in words what is meant"})
					}
				}
			}
		}
	}
	for _, c := range comments {
		if mention := elsewhere.FindString(c.text); mention != "" {
			findings = append(findings, Finding{Path: c.path, Line: c.line,
				Breach: fmt.Sprintf("%q calls a number of a list that is not here", mention),
				Remedy: "say in words what is meant"})
		}
	}
	return findings
}

type comment struct {
	path string
	line int
	text string
}

// commentsWithDigits returns the only comments that can refer to a number.
func commentsWithDigits(t *Tree) (comments []comment) {
	for _, f := range t.Go {
		for _, group := range f.Syntax.Comments {
			if text := group.Text(); strings.ContainsAny(text, "0123456789") {
				comments = append(comments, comment{f.Path, t.line(group.Pos()), text})
			}
		}
	}
	return comments
}

func toNumber(digits string) int {
	n, err := strconv.Atoi(digits)
	if err != nil {
		return -1 // longer than any number of a list
	}
	return n
}
