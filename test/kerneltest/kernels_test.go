package kerneltest

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	kernelsFlag = flag.String("kernels", "", "the directory that tools/install-kernels.sh has filled")
	suitesFlag  = flag.String("suites", "", "run only the packages that match this regular expression")
	limitFlag   = flag.Duration("limit", 30*time.Minute, "time limit for each guest; one package may take half of it")
)

const needsKernels = "needs QEMU and Debian's kernels: run `make kernels`"

// guest is an emulated machine.
type guest struct {
	arch        string // as Go and Debian spell it
	processor   string // as uname spells it
	linux       string // major and minor version
	pageKiB     int
	sectorBytes int
	fileSystem  string
	machine     []string // QEMU's flags
	console     string
	skips       []string // the tests that cannot run on it, as "PACKAGE TEST"; a test includes its subtests
}

var guests = []guest{
	{
		arch: "amd64", processor: "x86_64", linux: "6.1", pageKiB: 4, sectorBytes: 512, fileSystem: "ext4",
		machine: []string{"-machine", "q35", "-cpu", "max"}, console: "ttyS0",
		skips: []string{"engine/disk/portable TestDurableWriteLeavesNoDirtyPageOrFails"}, // cachestat needs Linux 6.5
	},
	{
		arch: "arm64", processor: "aarch64", linux: "6.12", pageKiB: 16, sectorBytes: 4096, fileSystem: "xfs",
		machine: []string{"-machine", "virt", "-cpu", "neoverse-n1"}, console: "ttyAMA0",
	},
}

// suite is one run of a package's test executable.
type suite struct {
	path  string   // of the package, in the module
	soak  bool     // sets RINGLOG_SOAK
	flags string   // for the guest's shell
	shows []string // regular expressions, each of which must match a line of its output
}

var suites = []suite{
	{path: "buffer", flags: "-test.run='Trim|Prefault|Page'"}, // those that map and unmap pages
	{path: "engine/disk"},
	{path: "engine/disk/backend", soak: true, shows: []string{ // the soak tier adds ext4 and XFS on loop devices
		`^--- PASS: TestAutoTakesTheRing `,
		`--- PASS: TestEverySyncReachesTheDevice/xfs/uring_flush `,
	}},
	{path: "engine/disk/giouring"},
	{path: "engine/disk/internal/handle"},
	{path: "engine/disk/internal/system"},
	{path: "engine/disk/portable", shows: []string{`^--- PASS: TestConformance `}},
	{path: "engine/disk/uring", shows: []string{`^--- PASS: TestConformance `}},
	{path: "engine/store", flags: "-test.run=^TestKilledWriterLosesNothing$"},
	// With this seed, the three kills fall in two rounds of load.
	{path: "test/killtest", flags: "-test.run=^TestKillOn -test.parallel=1 -binary=/tests/ringlog -kills=3 -seed=5", shows: []string{
		`^--- PASS: TestKillOnTheRing `,
		`^--- PASS: TestKillOnThePortableDisk `,
		`records sent, [1-9]\d* acknowledged`,
	}},
}

func TestKernels(t *testing.T) {
	if *kernelsFlag == "" {
		t.Skip(needsKernels)
	}
	selected := selectSuites(t)
	for _, g := range guests {
		t.Run(g.arch, func(t *testing.T) {
			installed := filepath.Join(*kernelsFlag, g.arch)
			initrd := g.buildInitrd(t, installed, selected)
			logPath := filepath.Join(installed, "console.log")
			t.Logf("booting; the console is %s", logPath)
			if err := g.boot(t, filepath.Join(installed, "vmlinuz"), initrd, logPath); err != nil {
				t.Error(err)
			}
			log, err := os.ReadFile(logPath)
			if err != nil {
				t.Fatal(err)
			}
			console := strings.ReplaceAll(string(log), "\r", "")
			t.Log(summary(console))
			for _, problem := range g.judge(console, selected) {
				t.Error(problem)
			}
			if t.Failed() {
				t.Logf("the console ends with:\n%s", lastLines(console, 60))
			}
		})
	}
}

func selectSuites(t *testing.T) []suite {
	pattern, err := regexp.Compile(*suitesFlag)
	if err != nil {
		t.Fatal(err)
	}
	selected := slices.DeleteFunc(slices.Clone(suites), func(s suite) bool { return !pattern.MatchString(s.path) })
	if len(selected) == 0 {
		t.Fatalf("no package matches -suites=%s", pattern)
	}
	return selected
}

func TestEveryDiskPackageHasASuite(t *testing.T) {
	const simulated = "engine/disk/crash" // makes no system calls
	err := filepath.WalkDir(filepath.Join(moduleRoot, "engine/disk"), func(file string, _ os.DirEntry, err error) error {
		path := strings.TrimPrefix(filepath.Dir(file), moduleRoot+"/")
		listed := slices.ContainsFunc(suites, func(s suite) bool { return s.path == path })
		if strings.HasSuffix(file, "_test.go") && !listed && path != simulated {
			t.Errorf("no guest runs %s: add %s to suites", file, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
