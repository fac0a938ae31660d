package releasetest

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"ringlog/test/kit/testenv"
)

type platform struct{ os, arch, tags string }

// apiPlatform is the one whose Go API is compared with the releases.
var apiPlatform = platform{"linux", "arm64", ""}

// TestEveryPlatformTypeChecksAndKeepsTheGoAPI runs the compiler's checks on this module for each platform and build
// tag. Unlike `make cross` it generates no code and reads only the declarations of dependencies, which saves minutes.
func TestEveryPlatformTypeChecksAndKeepsTheGoAPI(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(300))
	c := typeChecker{t, sourceDir(t), token.NewFileSet(), map[string]*ast.File{}}
	module, all := c.checkModule(apiPlatform)
	t.Run("released examples", func(t *testing.T) { expectExamplesCompile(t, modulePath(module), all) })
	expectCompatibleAPI(t, module)
	if *record == "" {
		others := []platform{{"darwin", "arm64", "giouring"}, {"freebsd", "amd64", "giouring"}, {"linux", "arm64", "giouring"}}
		for _, target := range testenv.Volume(others[:1], others) {
			c.checkModule(target)
		}
	}
}

type typeChecker struct {
	t      *testing.T
	dir    string
	files  *token.FileSet
	parsed map[string]*ast.File // platforms share most files
}

// checkModule returns the module's own packages, and those together with their dependencies.
func (c typeChecker) checkModule(target platform) (module, all []*types.Package) {
	loaded, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps, Dir: c.dir,
		BuildFlags: []string{"-tags=" + target.tags}, Env: append(os.Environ(), "GOOS="+target.os, "GOARCH="+target.arch, "CGO_ENABLED=0"),
	}, "./...")
	must(c.t, err)
	checked := map[*packages.Package]*types.Package{}
	for p := range packages.Postorder(loaded) {
		checked[p] = c.check(p, target.arch, checked, func(err error) { c.t.Errorf("%v: %v", target, err) })
	}
	for _, p := range loaded {
		if len(p.GoFiles) > 0 {
			module = append(module, checked[p])
		}
	}
	return module, slices.Collect(maps.Values(checked))
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

func (c typeChecker) check(p *packages.Package, arch string, checked map[*packages.Package]*types.Package, fail func(error)) *types.Package {
	if p.PkgPath == "unsafe" {
		return types.Unsafe
	}
	for _, err := range p.Errors {
		fail(err)
	}
	_, err := os.ReadDir(p.Dir) // a new file then invalidates the cached test result
	must(c.t, err)
	dependency := !strings.HasPrefix(p.PkgPath, "ringlog/")
	var files []*ast.File
	for _, name := range p.GoFiles {
		files = append(files, c.parse(name, dependency))
	}
	config := types.Config{
		IgnoreFuncBodies: dependency, Sizes: types.SizesFor("gc", arch), Error: fail,
		Importer: importerFunc(func(path string) (*types.Package, error) { return checked[p.Imports[path]], nil }),
	}
	result, _ := config.Check(p.PkgPath, c.files, files, nil) // errors go to fail
	return result
}

func (c typeChecker) parse(name string, dependency bool) *ast.File {
	if c.parsed[name] != nil {
		return c.parsed[name]
	}
	source, err := os.ReadFile(name)
	must(c.t, err)
	var file *ast.File
	if dependency {
		file, err = parser.ParseFile(c.files, name, withoutBodies(source), parser.SkipObjectResolution)
	}
	if !dependency || err != nil {
		file, err = parser.ParseFile(c.files, name, source, parser.SkipObjectResolution)
	}
	must(c.t, err)
	if dependency {
		ast.Inspect(file, dropContents)
	}
	c.parsed[name] = file
	return file
}

// withoutBodies removes the lines inside top-level functions, which is much faster than parsing them. It relies on the
// layout of gofmt. A raw string that resembles code can make the result invalid.
func withoutBodies(source []byte) (kept []byte) {
	inBody := false
	for line := range bytes.Lines(source) {
		if inBody = inBody && string(line) != "}\n"; !inBody {
			kept = append(kept, line...)
			inBody = bytes.HasPrefix(line, []byte("func ")) && bytes.HasSuffix(line, []byte(" {\n"))
		}
	}
	return kept
}

// dropContents empties the function bodies and tables that no type depends on. They are most of the dependencies' source.
func dropContents(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.BlockStmt:
		node.List = nil
	case *ast.CompositeLit:
		if array, is := node.Type.(*ast.ArrayType); is {
			if _, counted := array.Len.(*ast.Ellipsis); counted {
				return true
			}
		}
		node.Elts = nil
	}
	return true
}
