package releasetest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// TestEveryPlatformTypeChecks runs the compiler's checks on this module for each platform and build tag. Unlike
// `make cross` it generates no code and reads only the declarations of dependencies, which saves minutes.
func TestEveryPlatformTypeChecks(t *testing.T) {
	c := typeChecker{t, token.NewFileSet(), map[string]*ast.File{}}
	for _, target := range []struct{ os, arch, tags string }{{"darwin", "arm64", ""}, {"freebsd", "amd64", ""}, {"linux", "arm64", ""}, {"linux", "amd64", "giouring"}} {
		loaded, err := packages.Load(&packages.Config{
			Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps, Dir: moduleRoot,
			BuildFlags: []string{"-tags=" + target.tags}, Env: append(os.Environ(), "GOOS="+target.os, "GOARCH="+target.arch, "CGO_ENABLED=0"),
		}, "./...")
		must(t, err)
		checked := map[*packages.Package]*types.Package{}
		for p := range packages.Postorder(loaded) {
			checked[p] = c.check(p, target.arch, checked, func(err error) { t.Errorf("%v: %v", target, err) })
		}
	}
}

type typeChecker struct {
	t      *testing.T
	files  *token.FileSet
	parsed map[string]*ast.File // platforms share most files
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
	var files []*ast.File
	for _, name := range p.GoFiles {
		if c.parsed[name] == nil {
			c.parsed[name], err = parser.ParseFile(c.files, name, nil, parser.SkipObjectResolution)
			must(c.t, err)
		}
		files = append(files, c.parsed[name])
	}
	config := types.Config{
		IgnoreFuncBodies: !strings.HasPrefix(p.PkgPath, "ringlog/"), Sizes: types.SizesFor("gc", arch), Error: fail,
		Importer: importerFunc(func(path string) (*types.Package, error) { return checked[p.Imports[path]], nil }),
	}
	result, _ := config.Check(p.PkgPath, c.files, files, nil) // errors go to fail
	return result
}
