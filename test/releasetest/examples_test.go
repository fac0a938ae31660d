package releasetest

// The Go code in the manual consists of fragments, for which expectCompatibleAPI vouches by their names. The examples are
// whole programs, so the previous release's are type-checked against this tree, with their tests.

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// errNotLoaded is for an import that this module does not have, such as hashicorp/raft. The type checker accepts any use of it.
var errNotLoaded = errors.New("the package is not loaded")

type exampleChecker struct {
	t        *testing.T
	files    *token.FileSet
	module   string                    // the path of this module
	sources  map[string][]*ast.File    // of the examples, by directory
	packages map[string]*types.Package // by import path
}

func expectExamplesCompile(t *testing.T, module string, loaded []*types.Package) {
	c := exampleChecker{t, token.NewFileSet(), module, map[string][]*ast.File{}, map[string]*types.Package{}}
	for _, p := range loaded {
		c.packages[p.Path()] = p
	}
	release := os.DirFS(checkout(t, previous, exampleFiles...))
	for _, pattern := range exampleFiles {
		names, err := fs.Glob(release, pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		for _, name := range names {
			source, err := fs.ReadFile(release, name)
			must(t, err)
			file, err := parser.ParseFile(c.files, name, source, parser.SkipObjectResolution)
			must(t, err)
			if strings.HasSuffix(name, "_test.go") && slices.ContainsFunc(file.Imports, c.isOtherModule) {
				continue // they embed that module's types, which the type checker would have to know
			}
			dir := filepath.Dir(name)
			if strings.HasSuffix(file.Name.Name, "_test") {
				dir += "_test"
			}
			c.sources[dir] = append(c.sources[dir], file)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(c.sources)) {
		_, err := c.Import(releasedModule + dir)
		must(t, err)
	}
}

// isOtherModule reports whether an import is of a third-party module that only the examples require.
func (c exampleChecker) isOtherModule(spec *ast.ImportSpec) bool {
	path := strings.Trim(spec.Path.Value, `"`)
	host, _, _ := strings.Cut(path, "/")
	return strings.Contains(host, ".") && c.packages[path] == nil
}

// releasedModule starts the import paths in the release's files. It is split, so that tools/set-module-path.sh leaves it.
const releasedModule = "ringlog" + "/"

// Import implements types.Importer. It checks an example when that is first imported.
func (c exampleChecker) Import(path string) (*types.Package, error) {
	dir, own := strings.CutPrefix(path, releasedModule)
	if own {
		path = c.module + "/" + dir
	}
	if c.packages[path] == nil && own && c.sources[dir] != nil {
		config := types.Config{Importer: c, Error: func(err error) {
			if !strings.Contains(err.Error(), errNotLoaded.Error()) {
				c.t.Errorf("an example of %s: %v", previous, err)
			}
		}}
		c.packages[path], _ = config.Check(path, c.files, c.sources[dir], nil) // errors go to config.Error
	}
	switch {
	case c.packages[path] != nil:
		return c.packages[path], nil
	case own:
		return nil, errors.New("the package was removed")
	}
	return nil, errNotLoaded
}
