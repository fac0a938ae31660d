package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// One differing version makes the gate compile most of the server a second time.
func TestNestedModulesUseTheSameModuleVersions(t *testing.T) {
	requirement, versions := regexp.MustCompile(`(?m)^\t(\S+) (v\S+)`), map[string]string{}
	for _, name := range []string{"go.mod", "examples/go.mod", "tools/storebench/go.mod"} {
		text, err := os.ReadFile(filepath.Join(moduleRoot(t), name))
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range requirement.FindAllStringSubmatch(string(text), -1) {
			if version, shared := versions[match[1]]; shared && version != match[2] {
				t.Errorf("%s: %s has %s, and another module has %s", match[1], name, match[2], version)
			}
			versions[match[1]] = match[2]
		}
	}
}
