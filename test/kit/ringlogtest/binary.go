package ringlogtest

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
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

// Binary returns the path of the built program.
func Binary(t testing.TB) string {
	t.Helper()
	if *prebuilt != "" {
		return *prebuilt
	}
	binary.once.Do(build)
	if binary.err != nil {
		t.Fatal(binary.err)
	}
	return binary.path
}

func build() {
	var root string
	if root, binary.err = moduleRoot(); binary.err != nil {
		return
	}
	if binary.err = noteSources(root); binary.err != nil {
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
	// `make test` names its binary, which saves each package the second that go build takes to find it current.
	if built := cmp.Or(*prebuilt, os.Getenv("TEST_RINGLOG_BINARY")); built != "" {
		binary.err = run("cp", built, binary.path)
		return
	}
	binary.err = buildShared(filepath.Join(root, "bin", "test"), binary.path)
}

// buildShared links the program once for all test packages: go build leaves a current binary in dir alone. Each
// package gets a copy, which a later build cannot replace under it.
func buildShared(dir, target string) error {
	if os.MkdirAll(dir, 0o755) != nil { // a read-only checkout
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

// compile takes its tags and linker flags from GOFLAGS, which the Makefile sets.
func compile(target string) error {
	return run("go", "build", fmt.Sprint("-race=", raceDetector), "-o", target, "ringlog/cmd/ringlog")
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

// noteSources lists every directory of the module. `go test` keeps note of what a test
// opens; of a binary that a test has built it sees nothing, and would go on
// to show the result of one that was built from other sources.
func noteSources(root string) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // it went meanwhile
			return nil
		}
		if err == nil && entry.IsDir() && path != root && (entry.Name()[0] == '.' || entry.Name() == "bin") {
			return fs.SkipDir
		}
		return err
	})
}

var prebuilt = flag.String("binary", "", "test this ringlog binary, such as an older release, instead of building one")
