package releasetest

// The promised Go API is the part of the previous release that its manual and examples show. Recording a release
// finds those names by their text, which errs towards promising more:
//
//   - a name of any package that is written with its qualifier, such as frontend.Protocol;
//   - a name of the libraryPackages that is written without it, such as ErrTimeout;
//   - a type that a promised name takes, returns or holds;
//   - a field or method of a promised type, if its name is written anywhere.

import (
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const apiNamesBaseline = "api-names.txt"

// libraryPackages are meant for use in other programs.
var libraryPackages = []string{"client", "engine/store", "extension", "server", "server/servertest"}

var (
	// manualFiles leaves out the internals, which promise nothing.
	manualFiles = []string{"README.md", "docs/*.md", "docs/guide/*.md", "docs/applications/*.md", "docs/operating/*.md", "docs/reference/*.md"}
	// sourcePages are the internals that a flat manual has among its other pages.
	sourcePages  = []string{"architecture.md", "dependencies.md"}
	exampleFiles = []string{"examples/*/*.go", "examples/internal/*/*.go", "client/example*_test.go", "engine/store/example*_test.go"}

	codePattern = regexp.MustCompile("(?s)```.*?```|`[^`\n]+`")
	namePattern = regexp.MustCompile(`\b(?:[a-z]+\.)?([A-Z]\w*)`)
)

// hasFlatManual reports whether a tree has all pages directly in docs, as releases up to 0.9.0 do.
func hasFlatManual(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "docs/guide"))
	return err != nil
}

func manualPatterns(dir string) []string {
	if hasFlatManual(dir) {
		return []string{"README.md", "docs/*.md"}
	}
	return manualFiles
}

// shownWords returns the exported identifiers in a tree's examples and in the Go code of its manual, both with and
// without their qualifiers.
func shownWords(t *testing.T, dir string) map[string]bool {
	code := readAll(t, dir, exampleFiles)
	for _, page := range readAll(t, dir, manualPatterns(dir)) {
		for _, span := range codePattern.FindAllString(page, -1) {
			if strings.HasPrefix(span, "```go") || !strings.HasPrefix(span, "```") {
				code = append(code, span)
			}
		}
	}
	words := map[string]bool{}
	for _, match := range namePattern.FindAllStringSubmatch(strings.Join(code, "\n"), -1) {
		words[match[0]] = true
		words[match[1]] = true
	}
	return words
}

func readAll(t *testing.T, dir string, patterns []string) (texts []string) {
	for _, pattern := range patterns {
		paths, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil || len(paths) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		for _, path := range paths {
			if slices.Contains(sourcePages, filepath.Base(path)) {
				continue
			}
			text, err := os.ReadFile(path)
			must(t, err)
			texts = append(texts, string(text))
		}
	}
	return texts
}

// shownNames returns names such as "client", "client.Consumer" and "client.Consumer.Poll".
func shownNames(packages []*types.Package, words map[string]bool) []string {
	c := nameCollector{prefix: modulePath(packages) + "/", words: words, names: map[string]bool{}}
	for _, p := range packages {
		library := slices.Contains(libraryPackages, strings.TrimPrefix(p.Path(), c.prefix))
		for _, name := range p.Scope().Names() {
			if words[p.Name()+"."+name] || library && words[name] {
				c.addObject(p.Scope().Lookup(name))
			}
		}
	}
	return slices.Sorted(maps.Keys(c.names))
}

type nameCollector struct {
	prefix string // of the module's import paths
	words  map[string]bool
	names  map[string]bool
}

func (c nameCollector) addObject(object types.Object) {
	if !object.Exported() {
		return
	}
	directory, own := strings.CutPrefix(object.Pkg().Path(), c.prefix)
	name := directory + "." + object.Name()
	if !own || c.names[name] {
		return
	}
	c.names[directory] = true
	c.names[name] = true
	c.addType(types.Unalias(object.Type()))
	c.addType(object.Type().Underlying())
	for _, member := range members(object) {
		if c.words[member.Name()] {
			c.names[name+"."+member.Name()] = true
			c.addType(member.Type())
		}
	}
}

// addType adds the named types that make up a type.
func (c nameCollector) addType(t types.Type) {
	switch t := t.(type) {
	case *types.Alias:
		c.addObject(t.Obj())
	case *types.Named:
		c.addObject(t.Obj())
		for argument := range t.TypeArgs().Types() {
			c.addType(argument)
		}
	case *types.Signature:
		c.addType(t.Params())
		c.addType(t.Results())
	case *types.Tuple:
		for variable := range t.Variables() {
			c.addType(variable.Type())
		}
	case interface{ Elem() types.Type }:
		c.addType(t.Elem())
	}
}

// members returns the fields and methods of a type.
func members(object types.Object) (found []types.Object) {
	if _, is := object.(*types.TypeName); !is {
		return nil
	}
	if fields, is := object.Type().Underlying().(*types.Struct); is {
		for field := range fields.Fields() {
			found = append(found, field)
		}
	}
	for _, receiver := range []types.Type{object.Type(), types.NewPointer(object.Type())} {
		for method := range types.NewMethodSet(receiver).Methods() {
			found = append(found, method.Obj())
		}
	}
	return found
}
