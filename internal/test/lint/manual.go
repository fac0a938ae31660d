package lint

import (
	"bytes"
	"fmt"
	"path"
	"slices"
)

// maxManualWords is the length that the manual had in release 6d14751, as wc -w counts it.
const maxManualWords = 39785

// outsideManual has the generated references and the contributor pages in docs.
var outsideManual = []string{"cli.md", "configuration.md", "logs.md", "metrics.md", "kafka.md", "architecture.md", "dependencies.md"}

// inManual reports whether a file is a page for users and operators. BENCHMARKS.md is generated, and does not count.
func inManual(name string) bool {
	if dir, base := path.Split(name); dir == "docs/" {
		return path.Ext(base) == ".md" && !slices.Contains(outsideManual, base)
	}
	return name == "README.md"
}

// checkManualLength limits the words of all pages of the manual together.
func checkManualLength(t *Tree) []Finding {
	words := 0
	for _, f := range t.Files {
		if inManual(f.Path) {
			words += len(bytes.Fields(f.Source))
		}
	}
	if words <= maxManualWords {
		return nil
	}
	return []Finding{{
		Path:   "docs",
		Breach: fmt.Sprintf("the pages for users and operators have %d words, %d too many", words, words-maxManualWords),
		Remedy: "shorten them, or move mechanisms and rare cases to docs/internals",
	}}
}
