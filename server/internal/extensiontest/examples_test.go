package extensiontest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

// examplesMain lets the examples' test binary also run as the frontend example.
const examplesMain = `package main

import (
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	if os.Args[1] == "-addr" {
		lineprotocolMain()
		return
	}
	m.Run()
}
`

// TestExamples runs the examples' own tests outside the checkout, and then a cluster of the frontend example.
// The examples are copied into one package, because linking a binary takes longer than all the rest.
func TestExamples(t *testing.T) {
	t.Parallel()
	// The examples use functions that the linker removes from this test's own binary.
	ringlogtest.DependOnPackages(t, "ringlog/extension", "ringlog/server/servertest")
	root, dir := must(filepath.Abs("../../..")), t.TempDir()
	read := func(name string) []byte { return must(os.ReadFile(filepath.Join(root, name))) }
	// The requirements are those that `go mod tidy` would fetch, so the test needs no network.
	module := strings.Replace(string(read("go.mod")), "module ringlog\n", "module example.com/x\n", 1)
	check(os.WriteFile(filepath.Join(dir, "go.mod"), fmt.Appendf(nil, "%s\nrequire ringlog v0.0.0\n\nreplace ringlog => %q\n", module, root), 0o644))
	check(os.WriteFile(filepath.Join(dir, "go.sum"), read("go.sum"), 0o644))
	check(os.WriteFile(filepath.Join(dir, "main_test.go"), []byte(examplesMain), 0o644))
	for name, linesMax := range map[string]int{"lineprotocol": 200, "embedded": 50} {
		for _, file := range must(os.ReadDir(filepath.Join(root, "examples", name))) {
			source := bytes.Replace(read("examples/"+name+"/"+file.Name()), []byte("\nfunc main() {"), []byte("\nfunc "+name+"Main() {"), 1)
			check(os.WriteFile(filepath.Join(dir, name+"_"+file.Name()), source, 0o644))
		}
		if lines := bytes.Count(read("examples/"+name+"/main.go"), []byte("\n")); lines >= linesMax {
			t.Errorf("%s has %d lines", name, lines)
		}
	}
	binary := filepath.Join(dir, "lines")
	for _, argv := range [][]string{{"go", "test", "-vet=off", "-c", "-o", binary}, {binary, "-test.timeout=" + patience.String()}} {
		command := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
		command.Dir, command.Env = dir, append(os.Environ(), "GOWORK=off")
		if output, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", argv, err, output)
		}
	}
	t.Run("FrontendsAgree", func(t *testing.T) { testFrontendsAgree(t, startCluster(t, binary)) })
	t.Run("PausedNodeCatchesUp", func(t *testing.T) { testPausedNodeCatchesUp(t, startCluster(t, binary)) })
}
