package lint

// The Makefile selects some tests by name. These tests fail if a name and its selection have drifted apart, since
// `go test -run` passes when it matches nothing.

import (
	"go/ast"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func testNames(f *GoFile) (names []string) {
	for _, declaration := range f.Syntax.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok && f.Test && strings.HasPrefix(function.Name.Name, "Test") {
			names = append(names, function.Name.Name)
		}
	}
	return names
}

func readModuleFile(t *testing.T, name string) string {
	text, err := os.ReadFile(filepath.Join(moduleRoot(t), name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestSelectedRaceTestsExist(t *testing.T) {
	var names []string
	for _, f := range moduleTree(t).Go {
		folder := path.Dir(f.Path)
		if slices.Contains([]string{"broker", "broker/internal/lagwatch", "buffer", "engine", "replication"}, folder) || strings.HasPrefix(folder, "net/") {
			names = append(names, testNames(f)...)
		}
	}
	for line := range strings.Lines(readModuleFile(t, ".ci/race-tests.txt")) {
		prefix := strings.TrimSuffix(line, "\n")
		if prefix == "" || strings.HasPrefix(prefix, "#") {
			continue
		}
		if !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, prefix) }) {
			t.Errorf(".ci/race-tests.txt: no test in the packages of `make race-selected` starts with %q", prefix)
		}
	}
}

func TestMakefileRunsEveryPlantedTest(t *testing.T) {
	var planted []string // the words of the lines that name the packages
	for line := range strings.Lines(readModuleFile(t, "Makefile")) {
		if strings.Contains(line, "PLANTED_") {
			planted = append(planted, strings.Fields(line)...)
		}
	}
	for _, f := range moduleTree(t).Go {
		if !f.Test || !strings.HasPrefix(readModuleFile(t, f.Path), "//go:build planted") {
			continue
		}
		if !slices.Contains(planted, "./"+path.Dir(f.Path)) {
			t.Errorf("%s: no target of the Makefile tests this package with the tag planted", f.Path)
		}
		for _, name := range testNames(f) {
			if !strings.HasPrefix(name, "TestPlanted") {
				t.Errorf("%s: %s never runs, because its name does not start with TestPlanted", f.Path, name)
			}
		}
	}
}

func TestMakeScenariosNamesEverySoakOnlyTest(t *testing.T) {
	_, section, _ := strings.Cut(readModuleFile(t, "Makefile"), "# ---- Before a release ----")
	section, _, _ = strings.Cut(section, "# ----")
	var whole []string // the packages that run whole
	for line := range strings.Lines(strings.ReplaceAll(section, "\\\n", "")) {
		if _, packages, found := strings.Cut(line, "SCENARIO_PACKAGES ="); found {
			whole = append(whole, strings.Fields(packages)...)
		}
	}
	named := regexp.MustCompile(`Test\w+`).FindAllString(section, -1)
	for _, f := range moduleTree(t).Go {
		if !f.Test || slices.Contains(whole, "./"+path.Dir(f.Path)) {
			continue
		}
		for _, declaration := range f.Syntax.Decls {
			if function, ok := declaration.(*ast.FuncDecl); ok && callsSoakOnly(function) && !slices.Contains(named, function.Name.Name) {
				t.Errorf("%s: `make scenarios` does not run %s; add it or its package to the Makefile", f.Path, function.Name.Name)
			}
		}
	}
}

func callsSoakOnly(function *ast.FuncDecl) bool {
	for node := range ast.Preorder(function) {
		if selector, ok := node.(*ast.SelectorExpr); ok && selector.Sel.Name == "SoakOnly" {
			return true
		}
	}
	return false
}
