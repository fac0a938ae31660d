package ringlogtest

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"ringlog/test/kit/testenv"
)

// RaceDetector reports whether the tests and the program under test are built with the race detector.
const RaceDetector = raceDetector

// binary is the program under test, built when the first test asks for it.
var binary struct {
	once      sync.Once
	directory string
	path      string
	err       error
}

// Main runs the tests of a package and removes what was built for them.
func Main(m *testing.M) {
	code := m.Run()
	if binary.directory != "" {
		os.RemoveAll(binary.directory)
	}
	os.Exit(code)
}

// QuickMain is Main for tests that launch many processes and mostly wait for them.
func QuickMain(m *testing.M) {
	testenv.OverlapWaits()
	testenv.AvoidHugePages()
	Main(m)
}

// SmokeMain is Main for the few packages whose process tests also run under -short, and so in `make check`.
func SmokeMain(m *testing.M) {
	smoke = true
	Main(m)
}

var smoke bool

// ProcessTest skips the test under -short. Binary and New call it, so a test needs it only to skip earlier.
// tools/testreport recognizes these tests by the start of the message.
func ProcessTest(t testing.TB) {
	t.Helper()
	if testing.Short() && !smoke {
		t.Skip("process test: it runs without -short")
	}
}

// Binary returns the path of the built program. Under -short it skips the test.
func Binary(t testing.TB) string {
	t.Helper()
	ProcessTest(t)
	if *prebuilt != "" {
		return *prebuilt
	}
	binary.once.Do(build)
	if binary.err != nil {
		t.Fatal(binary.err)
	}
	// This is not part of build, which TestMain may call: `go test` ignores what is opened before the tests start.
	noteSources.Do(func() { DependOnPackages(t, "ringlog/cmd/ringlog") })
	return binary.path
}

func build() {
	var root string
	if root, binary.err = moduleRoot(); binary.err != nil {
		return
	}
	binary.directory, binary.err = os.MkdirTemp("", "ringlog-binary-")
	if binary.err != nil {
		return
	}
	if binary.err = os.Chmod(binary.directory, 0o755); binary.err != nil { // some tests run it as another user
		return
	}
	binary.path = filepath.Join(binary.directory, "ringlog")
	if *prebuilt != "" {
		binary.err = run("cp", *prebuilt, binary.path)
		return
	}
	binary.err = buildShared(filepath.Join(root, "bin", "test"), binary.path)
}

// buildShared links the program once for all test packages: go build leaves a current binary in dir alone. Each
// package gets a copy, which a later build cannot replace under it.
func buildShared(dir, target string) error {
	// os.MkdirAll would make the directory's modification time an input of the cached test result.
	if run("mkdir", "-p", dir) != nil { // a read-only checkout
		return compile(target)
	}
	shared := filepath.Join(dir, "ringlog")
	if raceDetector {
		shared += "-race"
	}
	lock, err := os.OpenFile(shared+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil { // the directory of another user
		return compile(target)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	if err := compile(shared); err != nil {
		return err
	}
	// A child process copies: a file that this process has open for writing while it forks cannot be executed.
	return run("cp", shared, target)
}

// DefaultShards is the number of shards of a launched broker that sets none. It is the default on 16 cores.
const DefaultShards = 4

// compile takes its tags from GOFLAGS, which the Makefile sets. The tag giouring needs -checklinkname=0.
func compile(target string) error {
	linkerFlags := fmt.Sprint("-ldflags=-checklinkname=0 -X ringlog/server.linkedShards=", DefaultShards)
	return run("go", "build", fmt.Sprint("-race=", raceDetector), linkerFlags, "-o", target, "ringlog/cmd/ringlog")
}

func run(name string, arguments ...string) error {
	if output, err := exec.Command(name, arguments...).CombinedOutput(); err != nil {
		return fmt.Errorf("building the program under test: %w\n%s", err, output)
	}
	return nil
}

func moduleRoot() (string, error) {
	root, err := os.Getwd()
	for err == nil {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			return root, nil
		}
		if filepath.Dir(root) == root {
			err = errors.New("ringlogtest: there is no go.mod above the package under test")
		}
		root = filepath.Dir(root)
	}
	return "", err
}

var noteSources sync.Once

// DependOnPackages makes the sources of packages and their imports inputs of a test that builds them with the go command.
func DependOnPackages(t testing.TB, packages ...string) {
	t.Helper()
	sources, err := listSources(packages...)
	if err != nil {
		t.Fatal(err)
	}
	testenv.DependOn(t, sources...)
}

// listSources returns the module's own files and directories from which the packages are built.
func listSources(packages ...string) ([]string, error) {
	root, err := moduleRoot()
	if err != nil {
		return nil, err
	}
	const format = `{{if and .Module .Module.Main}}{{.Dir}}
{{range .EmbedFiles}}{{$.Dir}}/{{.}}
{{end}}{{end}}`
	list := exec.Command("go", append([]string{"list", fmt.Sprint("-race=", raceDetector), "-deps", "-f", format}, packages...)...)
	list.Stderr = os.Stderr
	output, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("listing the sources of the program under test: %w", err)
	}
	sources := []string{filepath.Join(root, "go.mod"), filepath.Join(root, "go.sum")}
	for line := range strings.Lines(string(output)) {
		path := strings.TrimSuffix(line, "\n")
		if info, err := os.Stat(path); err == nil && !info.IsDir() {
			path = filepath.Dir(path) // of an embedded file
		}
		sources = append(sources, path)
	}
	return sources, nil
}

var prebuilt = flag.String("binary", "", "test this ringlog binary, such as an older release, instead of building one")
