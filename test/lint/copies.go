package lint

import (
	"go/ast"
	"go/types"
	"regexp"
	"strings"
)

var (
	// sleepCases matches the cases of a select that waits only for a context and a duration.
	sleepCases    = regexp.MustCompile(`^<-.*\.Done\(\)\n<-time\.After\(.*\)$|^<-time\.After\(.*\)\n<-.*\.Done\(\)$`)
	directorySync = regexp.MustCompile(`^f?[sS]yncDir(ectory)?$`)
)

// checkCopies finds the usual ways to write again what internal/base has. Examples cannot import that.
func checkCopies(t *Tree) (findings []Finding) {
	for _, f := range t.Go {
		if f.Test || matches("examples/...", f.Package) || f.Package == "internal/base/pacing" {
			continue
		}
		report := func(node ast.Node, breach, remedy string) {
			findings = append(findings, Finding{Path: f.Path, Line: t.line(node.Pos()), Breach: breach, Remedy: remedy})
		}
		ast.Inspect(f.Syntax, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.SelectStmt:
				if sleepCases.MatchString(selectCases(node)) {
					report(node, "a copy of the cancelable sleep", "call pacing.Sleep")
				}
			case *ast.FuncDecl:
				if node.Recv == nil && directorySync.MatchString(node.Name.Name) { // the engine's methods go through its disk
					report(node, "a copy of a directory's fsync", "call datadir.Sync")
				}
			}
			return true
		})
	}
	return findings
}

// selectCases has a line for each case, which is empty unless the case is a plain receive.
func selectCases(s *ast.SelectStmt) string {
	cases := make([]string, len(s.Body.List))
	for i, clause := range s.Body.List {
		if receive, ok := clause.(*ast.CommClause).Comm.(*ast.ExprStmt); ok {
			cases[i] = types.ExprString(receive.X)
		}
	}
	return strings.Join(cases, "\n")
}
