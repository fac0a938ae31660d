package lint

import (
	"cmp"
	"slices"
)

// Rule is one rule of the house.
type Rule struct {
	Name  string
	Check func(*Tree) []Finding
}

// rules are all rules, in the order in which they are reported.
var rules = []Rule{
	{"parse", func(t *Tree) []Finding { return t.Broken }},
	{"layers", checkLayers},
	{"arrows", checkArrows},
	{"libraries", checkLibraries},
	{"client-modules", checkClientModules},
	{"pure", checkPure},
	{"levels", checkLevels},
	{"console", checkConsole},
	{"unsafe", checkUnsafe},
	{"format", checkFormat},
	{"package-comment", checkPackageComment},
	{"copies", checkCopies},
	{"test-sleep", checkTestSleep},
	{"test-skip", checkTestSkip},
	{"unfinished", checkUnfinished},
	{"dependencies", checkDependencies},
	{"links", checkLinks},
	{"present", checkPresent},
	{"paths", checkPaths},
	{"logs", checkLogs},
	{"references", checkReferences},
}

// check runs one rule and returns its findings by file and line.
func (r Rule) check(tree *Tree) []Finding {
	findings := r.Check(tree)
	for i := range findings {
		findings[i].Rule = r.Name
	}
	slices.SortStableFunc(findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Breach, b.Breach))
	})
	return findings
}
