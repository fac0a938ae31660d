package extensiontest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestExamples runs the examples' own tests outside the checkout, and then a cluster of the frontend example.
func TestExamples(t *testing.T) {
	t.Parallel()
	root, dir := must(filepath.Abs("../../..")), t.TempDir()
	read := func(name string) []byte { return must(os.ReadFile(filepath.Join(root, name))) }
	// The requirements are those that `go mod tidy` would fetch, so the test needs no network.
	module := strings.Replace(string(read("go.mod")), "module ringlog\n", "module example.com/x\n", 1)
	check(os.WriteFile(filepath.Join(dir, "go.mod"), fmt.Appendf(nil, "%s\nrequire ringlog v0.0.0\n\nreplace ringlog => %q\n", module, root), 0o644))
	check(os.WriteFile(filepath.Join(dir, "go.sum"), read("go.sum"), 0o644))
	for name, linesMax := range map[string]int{"lineprotocol": 200, "embedded": 50} {
		check(os.CopyFS(filepath.Join(dir, name), os.DirFS(filepath.Join(root, "examples", name))))
		if lines := bytes.Count(read("examples/"+name+"/main.go"), []byte("\n")); lines >= linesMax {
			t.Errorf("%s has %d lines", name, lines)
		}
	}
	binary := filepath.Join(dir, "lines")
	for _, arguments := range [][]string{{"test", "-vet=off", "./..."}, {"build", "-ldflags=-w", "-o", binary, "./lineprotocol"}} {
		command := exec.CommandContext(t.Context(), "go", arguments...)
		command.Dir, command.Env = dir, append(os.Environ(), "GOWORK=off")
		if output, err := command.CombinedOutput(); err != nil {
			t.Fatalf("go %v: %v\n%s", arguments, err, output)
		}
	}
	t.Run("FrontendsAgree", func(t *testing.T) { testFrontendsAgree(t, startCluster(t, binary)) })
}
