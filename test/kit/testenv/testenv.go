// Package testenv keeps tests quick and repeatable. It selects the test tier
// (plain `go test` is the quick one, `make soak` the long one) and shields
// measurements from other tests.
package testenv

import (
	"flag"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"ringlog/internal/base/fsinfo"
)

// RacedTimeout is for a real timeout that a test waits out while a healthy
// client must stay within it. A busy machine can stall that client for a second.
const RacedTimeout = 3 * time.Second

// Soak reports whether this is the long tier.
func Soak() bool { return os.Getenv("RINGLOG_SOAK") != "" }

// Volume returns the amount of work for the current tier.
func Volume[T any](quick, soak T) T {
	if Soak() {
		return soak
	}
	return quick
}

// Seed is fixed in the quick tier and fresh in the long one. Log it.
func Seed() uint64 { return Volume(1, rand.Uint64()) }

// SoakOnly skips the test in the quick tier.
func SoakOnly(t testing.TB) {
	t.Helper()
	if !Soak() {
		t.Skip("long test: run `make scenarios` or `make soak`, or set RINGLOG_SOAK=1")
	}
}

// quickTests is false for soak runs and benchmarks.
func quickTests() bool {
	if !flag.Parsed() {
		flag.Parse()
	}
	return !Soak() && flag.Lookup("test.bench").Value.String() == ""
}

// OverlapWaits is for the TestMain of a package whose parallel tests mostly wait for processes and timers. It lets eight
// of them run at once, unless -parallel is given. Soak runs and benchmarks keep the default of one for each core.
func OverlapWaits() {
	if quickTests() {
		setUnlessGiven("test.parallel", 8)
	}
}

// SetPropertyCases is for the TestMain of a package whose rapid tests need another number of cases than the default.
// The number also holds under -short, which `make check` passes. The flag -rapid.checks overrides it.
func SetPropertyCases(cases int) {
	flag.Parse()
	if testing.Short() {
		cases *= 5 // rapid divides it
	}
	setUnlessGiven("rapid.checks", cases)
}

func setUnlessGiven(name string, value int) {
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	if !given {
		_ = flag.Set(name, strconv.Itoa(value)) // the flag exists, and the value is valid
	}
}

// TempRoot returns a value of GOTMPDIR, where t.TempDir makes its directories, for tests that spend much of their CPU
// time on creating and syncing files. It is in memory for quick tests if there is room.
func TempRoot() string {
	const memory, bytesMin = "/dev/shm", 1 << 30
	if info, err := fsinfo.Of(memory); err == nil && info.FreeBytes >= bytesMin && quickTests() {
		return memory
	}
	return os.Getenv("GOTMPDIR")
}

// DependOn makes files or directories inputs of the test. `go test` reuses a result until a file that the test opened
// changes, but does not see what a child process reads. A directory covers the name, size and modification time of each
// entry, and so new files too.
func DependOn(t testing.TB, paths ...string) {
	t.Helper()
	for _, path := range paths {
		file, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		file.Close()
	}
}

// RanAlone runs the calling top-level test in a process of its own and returns
// true; in that process it returns false. Go counts allocations per process, so
// goroutines left by earlier tests would otherwise be measured too.
//
//	if testenv.RanAlone(t) {
//		return
//	}
func RanAlone(t *testing.T) bool {
	t.Helper()
	const variable = "RINGLOG_TEST_ALONE"
	if os.Getenv(variable) == t.Name() {
		return false
	}
	command := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.timeout=10m", "-test.run=^"+regexp.QuoteMeta(t.Name())+"$")
	command.Env = append(os.Environ(), variable+"="+t.Name())
	output, err := command.CombinedOutput()
	switch text := string(output); {
	case err == nil && strings.Contains(text, "--- SKIP: "+t.Name()+" "):
		t.Skip(text)
	case err != nil || !strings.Contains(text, "--- PASS: "+t.Name()+" "):
		t.Errorf("in a process of its own: %v\n%s", err, text)
	}
	return true
}
