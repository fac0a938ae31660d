package lint

import (
	"fmt"
	"slices"
	"strings"
)

// clientLibraries are all that a program links by importing package client. None of them imports another module.
var clientLibraries = []string{"github.com/klauspost/compress", "github.com/pierrec/lz4/v4", "github.com/twmb/franz-go/pkg/sasl"}

// checkClientModules follows the imports of package client through this module, and reports any other library.
func checkClientModules(t *Tree) (findings []Finding) {
	chains := map[string]string{"client": "client"} // how each package is reached
	for queue := []string{"client"}; len(queue) > 0; queue = queue[1:] {
		for _, f := range t.Go {
			if f.Test || f.Package != queue[0] {
				continue
			}
			for _, spec := range f.Syntax.Imports {
				path := importPath(spec)
				name, ours := t.ours(path)
				if ours && chains[name] == "" {
					chains[name] = chains[f.Package] + " -> " + name
					queue = append(queue, name)
				}
				host, _, _ := strings.Cut(path, "/")
				allowed := slices.ContainsFunc(clientLibraries, func(library string) bool { return underLibrary(library, path) })
				if !ours && strings.Contains(host, ".") && !allowed {
					findings = append(findings, Finding{Path: f.Path, Line: t.line(spec.Pos()),
						Breach: fmt.Sprintf("%s links %s", chains[f.Package], path),
						Remedy: "every user of the client would compile it; move what the client needs into a package without that import"})
				}
			}
		}
	}
	return findings
}
