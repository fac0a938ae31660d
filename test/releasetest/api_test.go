package releasetest

import (
	"archive/zip"
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/gcexportdata"
)

// apiBaseline has the export data of each package under its import path.
const apiBaseline = "api.zip"

// announcedChanges are the incompatible changes since the previous release for which the changelog has an upgrade step.
var announcedChanges = []string{
	"./client.ProducerConfig: old is comparable, new is not", // Partitioner is a function
}

// expectCompatibleAPI checks that the module keeps the names that the previous release has promised.
func expectCompatibleAPI(t *testing.T, module []*types.Package) {
	current := slices.DeleteFunc(module, func(p *types.Package) bool { return p.Name() == "main" || strings.Contains(p.Path()+"/", "/internal/") })
	if *record != "" {
		recordAPI(t, current)
	}
	promised := readBaseline(t, baseline(previous, apiNamesBaseline))
	released := releasedAPI(t, previous, modulePath(current))
	for _, message := range incompatible(released, current, promised) {
		if !slices.Contains(announcedChanges, message) {
			t.Errorf("since %s: %s", previous, message)
		}
	}
	withoutClient := slices.DeleteFunc(slices.Clone(current), func(p *types.Package) bool { return p.Name() == "client" })
	if len(incompatible(released, withoutClient, promised)) == 0 {
		t.Error("the comparison misses a removed package")
	}
}

// recordAPI writes the promised names, and the types of their packages.
func recordAPI(t *testing.T, packages []*types.Package) {
	promised := shownNames(packages, shownWords(t, sourceDir(t)))
	writeBaseline(t, baseline(*record, apiNamesBaseline), promised)
	prefix := modulePath(packages) + "/"
	shown := slices.DeleteFunc(slices.Clone(packages), func(p *types.Package) bool {
		return !slices.Contains(promised, strings.TrimPrefix(p.Path(), prefix))
	})
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	for _, p := range shown {
		w, err := archive.Create(p.Path())
		must(t, err)
		must(t, gcexportdata.Write(w, nil, p)) // without source positions
	}
	must(t, archive.Close())
	must(t, os.WriteFile(baseline(*record, apiBaseline), packed.Bytes(), 0o644))
}

// modulePath derives the path from a package that every release has.
func modulePath(packages []*types.Package) string {
	i := slices.IndexFunc(packages, func(p *types.Package) bool { return p.Name() == "server" })
	return strings.TrimSuffix(packages[i].Path(), "/server")
}

// releasedAPI moves a release's packages to the given module path, because apidiff compares types by their full path.
func releasedAPI(t *testing.T, release, module string) []*types.Package {
	archive, err := zip.OpenReader(baseline(release, apiBaseline))
	must(t, err)
	defer archive.Close()
	imports := map[string]*types.Package{}
	var released []*types.Package
	for _, file := range archive.File {
		r, err := file.Open()
		must(t, err)
		p, err := gcexportdata.Read(r, token.NewFileSet(), imports, file.Name)
		must(t, err)
		released = append(released, p)
	}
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

func incompatible(released, current []*types.Package, promised []string) (messages []string) {
	module := modulePath(current)
	report := apidiff.ModuleChanges(&apidiff.Module{Path: module, Packages: released}, &apidiff.Module{Path: module, Packages: current})
	for _, change := range report.Changes {
		if !change.Compatible && breaksPromise(change.Message, module, promised) {
			messages = append(messages, change.Message)
		}
	}
	return messages
}

// breaksPromise reports whether an incompatible change, as apidiff describes it, concerns a promised name.
func breaksPromise(message, module string, promised []string) bool {
	subject, change, _ := strings.Cut(message, ": ")
	subject, _, _ = strings.Cut(subject, ", method set of ")
	name := strings.NewReplacer("package ", "", module+"/", "", "./", "", "(*", "", ")", "").Replace(subject)
	if change == "added" {
		// A new method breaks the programs that implement an interface. Only the broker implements those of extension.
		return !strings.HasPrefix(name, "extension.") && slices.Contains(promised, strings.TrimSuffix(name, path.Ext(name)))
	}
	return slices.Contains(promised, name)
}

func TestOnlyPromisedNamesMustStay(t *testing.T) {
	const released = `package server
		type Server struct { Addr, Hidden string }
		func (*Server) Stop() {}
		func (*Server) Debug() {}
		type Protocol interface { Open() }
		func Start() *Server { return nil }
		func Helper() {}`
	check := func(source string) []*types.Package {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, "server.go", source, 0)
		must(t, err)
		p, err := new(types.Config).Check("module/server", files, []*ast.File{file}, nil)
		must(t, err)
		return []*types.Package{p}
	}
	promised := shownNames(check(released), map[string]bool{"Start": true, "Addr": true, "Stop": true, "server.Protocol": true})
	for _, c := range []struct {
		old, new string
		breaks   bool
	}{
		{"Start()", "Start(int)", true},
		{"Addr, ", "", true},
		{"Stop()", "Halt()", true},
		{"Open()", "Open(); Close()", true},
		{"Helper()", "helper()", false},
		{", Hidden", "", false},
		{"Debug()", "Debug(int)", false},
	} {
		messages := incompatible(check(released), check(strings.Replace(released, c.old, c.new, 1)), promised)
		if len(messages) > 0 != c.breaks {
			t.Errorf("%q instead of %q: %q", c.new, c.old, messages)
		}
	}
}
