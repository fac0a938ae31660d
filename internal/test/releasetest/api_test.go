package releasetest

import (
	"bytes"
	"compress/gzip"
	"go/token"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/gcexportdata"
)

const apiBaseline = "api.gz"

// allowedChanges are prefixes of apidiff messages that break no user, each with a comment that says why.
var allowedChanges = []string{
	"./meta.LevelMax: value changed", // it is documented as the highest level of the running version
}

// expectCompatibleAPI compares the module's importable packages with those of each release.
func expectCompatibleAPI(t *testing.T, module []*types.Package) {
	current := slices.DeleteFunc(module, func(p *types.Package) bool { return p.Name() == "main" || strings.Contains(p.Path()+"/", "/internal/") })
	if *record != "" {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		must(t, gcexportdata.WriteBundle(w, nil, current)) // without source positions
		must(t, w.Close())
		must(t, os.WriteFile(baseline(*record, apiBaseline), packed.Bytes(), 0o644))
	}
	for _, release := range guarded() {
		for _, message := range incompatible(releasedAPI(t, release, modulePath(current)), current) {
			t.Errorf("since %s: %s", release, message)
		}
	}
	if len(incompatible(current, current[1:])) == 0 {
		t.Error("the comparison misses a removed package")
	}
}

// modulePath derives the path from a package that every release has.
func modulePath(packages []*types.Package) string {
	i := slices.IndexFunc(packages, func(p *types.Package) bool { return p.Name() == "server" })
	return strings.TrimSuffix(packages[i].Path(), "/server")
}

// releasedAPI moves a release's packages to the given module path, because apidiff compares types by their full path.
func releasedAPI(t *testing.T, release, module string) []*types.Package {
	packed, err := os.ReadFile(baseline(release, apiBaseline))
	must(t, err)
	r, err := gzip.NewReader(bytes.NewReader(packed))
	must(t, err)
	imports := map[string]*types.Package{}
	released, err := gcexportdata.ReadBundle(r, token.NewFileSet(), imports)
	must(t, err)
	prefix := modulePath(released) + "/"
	for path, p := range imports {
		if directory, ok := strings.CutPrefix(path, prefix); ok {
			setPackagePath(p, module+"/"+directory)
		}
	}
	return released
}

// setPackagePath overwrites p, because its objects point to it.
func setPackagePath(p *types.Package, path string) {
	moved := types.NewPackage(path, p.Name())
	for _, name := range p.Scope().Names() {
		moved.Scope().Insert(p.Scope().Lookup(name))
	}
	*p = *moved
}

func incompatible(released, current []*types.Package) (messages []string) {
	module := modulePath(current)
	report := apidiff.ModuleChanges(&apidiff.Module{Path: module, Packages: released}, &apidiff.Module{Path: module, Packages: current})
	for _, change := range report.Changes {
		allowed := change.Compatible
		for _, prefix := range allowedChanges {
			allowed = allowed || strings.HasPrefix(change.Message, prefix)
		}
		if !allowed {
			messages = append(messages, change.Message)
		}
	}
	return messages
}
