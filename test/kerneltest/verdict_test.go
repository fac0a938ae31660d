package kerneltest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// resultLine matches the line with which `go test -v` ends a test or a subtest.
var resultLine = regexp.MustCompile(`(?m)^ *--- (PASS|FAIL|SKIP): (\S+)`)

// judge returns the reasons why a console does not prove that the suites have passed on this guest.
func (g guest) judge(console string, suites []suite) []string {
	problems := missingLines(console,
		fmt.Sprintf(`^guest: Linux %s\.`, regexp.QuoteMeta(g.linux)),
		fmt.Sprintf(`^guest: processor %s$`, g.processor),
		fmt.Sprintf(`^guest: pages of %d KiB$`, g.pageKiB),
		fmt.Sprintf(`^guest: sectors of %d bytes$`, g.sectorBytes),
		fmt.Sprintf(`^guest: tests on %s /dev/nvme0n1$`, g.fileSystem),
		`^guest: finished$`,
	)
	if strings.Contains(console, "Kernel panic") {
		problems = append(problems, "the kernel panicked")
	}
	for _, s := range suites {
		for _, problem := range g.judgeSuite(console, s) {
			problems = append(problems, s.path+": "+problem)
		}
	}
	return problems
}

func (g guest) judgeSuite(console string, s suite) (problems []string) {
	_, rest, _ := strings.Cut(console, "guest: begin "+s.path+"\n")
	output, ending, ended := strings.Cut(rest, "guest: end "+s.path+", ")
	if !ended {
		return []string{"did not finish"}
	}
	if !strings.HasPrefix(ending, "status 0,") {
		problems = append(problems, "the executable failed")
	}
	for _, match := range resultLine.FindAllStringSubmatch(output, -1) {
		result, name := match[1], match[2]
		test, _, _ := strings.Cut(name, "/")
		switch {
		case result == "FAIL":
			problems = append(problems, name+" failed")
		case result == "SKIP" && !slices.Contains(g.skips, s.path+" "+test):
			problems = append(problems, name+" was skipped")
		}
	}
	problems = append(problems, missingLines(output, `^--- PASS: `, `^PASS$`)...)
	return append(problems, missingLines(output, s.shows...)...)
}

func missingLines(text string, patterns ...string) (problems []string) {
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(text) {
			problems = append(problems, fmt.Sprintf("no line matches `%s`", pattern))
		}
	}
	return problems
}

// summary returns what the guest said about itself, and the number of results.
func summary(console string) string {
	var text strings.Builder
	for line := range strings.Lines(console) {
		if strings.HasPrefix(line, "guest: ") && !strings.HasPrefix(line, "guest: begin ") {
			text.WriteString(line)
		}
	}
	fmt.Fprintf(&text, "tests and subtests: %d passed, %d failed, %d skipped",
		strings.Count(console, "--- PASS: "), strings.Count(console, "--- FAIL: "), strings.Count(console, "--- SKIP: "))
	return text.String()
}

func lastLines(text string, count int) string {
	lines := strings.Split(text, "\n")
	return strings.Join(lines[max(0, len(lines)-count):], "\n")
}

const passingConsole = `
guest: Linux 6.1.0-1-amd64
guest: processor x86_64
guest: pages of 4 KiB
guest: sectors of 512 bytes
guest: tests on ext4 /dev/nvme0n1
guest: begin disk
--- PASS: TestRing (0.10s)
    --- PASS: TestRing/small (0.10s)
--- PASS: TestNewKernel (0.00s)
    --- SKIP: TestNewKernel/call (0.00s)
PASS
guest: end disk, status 0, 1 s
guest: begin disk/pool
--- PASS: TestPool (0.10s)
PASS
guest: end disk/pool, status 0, 1 s
guest: finished
`

func TestVerdictRejectsEveryIncompleteRun(t *testing.T) {
	g := guest{processor: "x86_64", linux: "6.1", pageKiB: 4, sectorBytes: 512, fileSystem: "ext4", skips: []string{"disk TestNewKernel"}}
	suites := []suite{{path: "disk", shows: []string{`^--- PASS: TestRing `}}, {path: "disk/pool"}}
	if problems := g.judge(passingConsole, suites); len(problems) > 0 {
		t.Fatalf("a passing run has the problems %q", problems)
	}
	for name, change := range map[string]struct{ from, to string }{
		"another kernel":            {"6.1.0", "6.12.0"},
		"another processor":         {"x86_64", "aarch64"},
		"another page size":         {"4 KiB", "64 KiB"},
		"another sector size":       {"512", "4096"},
		"tests in memory":           {"ext4 /dev/nvme0n1", "tmpfs tmpfs"},
		"an early end":              {"guest: finished\n", ""},
		"a panic during power-off":  {"guest: finished\n", "guest: finished\n[9.1] Kernel panic - not syncing\n"},
		"a suite that did not run":  {"guest: begin disk/pool\n", ""},
		"a suite that hangs":        {"guest: end disk/pool, status 0, 1 s\n", ""},
		"a failure after the tests": {"end disk, status 0", "end disk, status 1"},
		"an exit during the tests":  {"PASS\nguest: end disk,", "guest: end disk,"},
		"a failed subtest":          {"PASS: TestRing/small", "FAIL: TestRing/small"},
		"a skipped subtest":         {"PASS: TestRing/small", "SKIP: TestRing/small"},
		"another package's skip":    {"--- PASS: TestPool", "--- SKIP: TestNewKernel (0.00s)\n--- PASS: TestPool"},
		"a renamed test":            {"PASS: TestRing ", "PASS: TestOther "},
		"no test selected":          {"--- PASS: TestPool (0.10s)\n", ""},
	} {
		if console := strings.Replace(passingConsole, change.from, change.to, 1); len(g.judge(console, suites)) == 0 {
			t.Errorf("%s is accepted", name)
		}
	}
}
