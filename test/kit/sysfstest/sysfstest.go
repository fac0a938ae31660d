// Package sysfstest unpacks sysfs trees for tests. Each file in testdata names its origin; record.sh makes another.
package sysfstest

import (
	"embed"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/internal/base/affinity"
)

//go:embed testdata/*.txt
var trees embed.FS

// Tree unpacks a tree, followed by more lines in the same format.
func Tree(t *testing.T, name string, more ...string) affinity.Sysfs {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	text, err := trees.ReadFile("testdata/" + name + ".txt")
	must(err)
	root := t.TempDir()
	for _, line := range append(strings.Split(string(text), "\n"), more...) {
		if link, target, ok := strings.Cut(line, " -> "); ok {
			must(os.MkdirAll(filepath.Join(root, link, ".."), 0o700))
			must(os.MkdirAll(filepath.Join(root, link, "..", target), 0o700))
			must(os.Symlink(target, filepath.Join(root, link)))
		} else if at := strings.LastIndex(line, ":"); at > 0 && line[0] != '#' {
			path := filepath.Join(root, line[:at])
			must(os.MkdirAll(filepath.Dir(path), 0o700))
			must(os.WriteFile(path, []byte(line[at+1:]+"\n"), 0o600))
		}
	}
	return affinity.Sysfs(root)
}
