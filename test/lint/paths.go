package lint

// Pages name files and packages in inline code, which the rule "links" does not follow. This rule looks them up.

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	inlineCode = regexp.MustCompile("`([^`]+)`")
	// pathWord matches a relative path, without the Go name, "/..." or "/" that may follow it.
	pathWord = regexp.MustCompile(`^(?:\./)?(\w[\w./-]*?)(?:\.[A-Z][\w.]*|/\.\.\.|/)?$`)
)

// standardPackages begin like packages of this module.
var standardPackages = []string{"net/http", "net/http/pprof", "net/netip", "net/url"}

// checkPaths reports the files and packages that a page names but the module lacks. The changelog may name old ones.
func checkPaths(t *Tree) (findings []Finding) {
	packages := t.packages()
	for _, f := range t.Files {
		if path.Ext(f.Path) != ".md" || inTestdata(f.Path) || f.Path == "CHANGELOG.md" {
			continue
		}
		for number, line := range proseLines(f) {
			for _, code := range inlineCode.FindAllStringSubmatch(line, -1) {
				for word := range strings.FieldsSeq(code[1]) {
					if name := pathWord.FindStringSubmatch(strings.TrimPrefix(word, t.Module+"/")); name != nil && t.lacks(name[1]) {
						findings = append(findings, Finding{Path: f.Path, Line: number,
							Breach: "names " + name[1] + ", which does not exist", Remedy: "write its present path"})
					}
				}
			}
		}
		// A short name would leave it to the text around the table to say where the package is.
		for name, number := range tableNames(f, "Package") {
			if !slices.Contains(packages, strings.TrimPrefix(name, t.Module+"/")) {
				findings = append(findings, Finding{Path: f.Path, Line: number,
					Breach: "lists " + name + ", which is not the path of a package", Remedy: "write its path from the module's root"})
			}
		}
	}
	return findings
}

// lacks reports whether a name looks like a path in the module or a Go file, and there is none of that name.
func (t *Tree) lacks(name string) bool {
	folder, _, hasFolder := strings.Cut(name, "/")
	if _, layer := layerOf(name); hasFolder && (layer >= 0 || folder == "docs") {
		_, err := fs.Stat(t.fsys, name)
		return err != nil && !slices.Contains(standardPackages, name)
	}
	if path.Ext(name) != ".go" || strings.Contains(folder, ".") && hasFolder { // a host name starts another module's path
		return false
	}
	return !slices.ContainsFunc(t.Files, func(f *File) bool { return strings.HasSuffix("/"+f.Path, "/"+name) })
}
