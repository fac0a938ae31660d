package lint

import (
	"fmt"
	"slices"
	"strings"
)

// layers are the top-level folders, from the top. docs/internals/architecture.md has the same table.
var layers = [][]string{
	{"cmd", "tools", "examples"},
	{"test"},
	{"server"},
	{"perf"},
	{"admin"},
	{"extension"},
	{"net"},
	{"frontend"},
	{"client"},
	{"broker"},
	{"group"},
	{"replication"},
	{"cluster"},
	{"raftctl"},
	{"meta"},
	{"engine"},
	{"record", "buffer"},
	{"internal"},
}

// layerOf returns the folder of a package and its index in layers, or -1.
func layerOf(name string) (folder string, index int) {
	folder, _, _ = strings.Cut(name, "/")
	return folder, slices.IndexFunc(layers, func(folders []string) bool { return slices.Contains(folders, folder) })
}

// checkLayers allows imports only within a top-level folder and downwards. Any test may also import test/kit.
func checkLayers(t *Tree) (findings []Finding) {
	for _, f := range t.Go {
		folder, index := layerOf(f.Package)
		if index < 0 {
			findings = append(findings, Finding{Path: f.Path, Line: t.line(f.Syntax.Name.Pos()),
				Breach: fmt.Sprintf("folder %s is not a layer", folder), Remedy: "move the package into one of the layers of docs/internals/architecture.md"})
			continue
		}
		for _, spec := range f.Syntax.Imports {
			name, ours := t.ours(importPath(spec))
			otherFolder, otherIndex := layerOf(name)
			if !ours || otherFolder == folder || otherIndex > index || f.Test && matches("test/kit/...", name) {
				continue
			}
			findings = append(findings, Finding{Path: f.Path, Line: t.line(spec.Pos()),
				Breach: fmt.Sprintf("%s is not below %s", otherFolder, folder), Remedy: "move the shared code down, or declare an interface in the lower layer"})
		}
	}
	return findings
}
