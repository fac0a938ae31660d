package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const events = `{"Action":"build-output","ImportPath":"d","Output":"d.go:1:1: syntax error\n"}
{"Action":"output","Package":"a","Test":"TestMount","Output":"=== RUN   TestMount\n"}
{"Action":"output","Package":"b","Test":"TestGood","Output":"    b_test.go:3: hidden\n"}
{"Action":"pass","Package":"b","Test":"TestGood"}
{"Action":"output","Package":"a","Test":"TestMount","Output":"    a_test.go:5: an earlier message\n"}
{"Action":"output","Package":"a","Test":"TestMount","Output":"    a_test.go:7: needs root\n"}
{"Action":"output","Package":"a","Test":"TestMount","Output":"--- SKIP: TestMount (0.00s)\n"}
{"Action":"skip","Package":"a","Test":"TestMount"}
{"Action":"output","Package":"a","Output":"PASS\n"}
{"Action":"output","Package":"a","Output":"ok  \ta\t0.1s\n"}
{"Action":"pass","Package":"a"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"=== RUN   TestBad\n"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"    b_test.go:9: got 1\n"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"    b_test.go:4: logs are kept\n"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"--- FAIL: TestBad (0.00s)\n"}
{"Action":"fail","Package":"b","Test":"TestBad"}
{"Action":"output","Package":"b","Test":"TestHangs","Output":"panic: test timed out\n"}
{"Action":"output","Package":"b","Output":"FAIL\tb\t0.2s\n"}
{"Action":"fail","Package":"b"}
not JSON`

func TestReportKeepsResultsAndCollectsSkips(t *testing.T) {
	var out, skips strings.Builder
	if err := report(strings.NewReader(events), &out, &skips); err != nil {
		t.Fatal(err)
	}
	if want := "d.go:1:1: syntax error\nok  \ta\t0.1s\n    b_test.go:9: got 1\n    b_test.go:4: logs are kept\n--- FAIL: TestBad (0.00s)\npanic: test timed out\nFAIL\tb\t0.2s\nnot JSON"; out.String() != want {
		t.Errorf("printed:\n%s", &out)
	}
	if got := summarize(skips.String() + skips.String()); got != "\nSkipped tests: 1\n  needs root (1)\n      a TestMount\n\nFailed:\n  b\n  b TestBad: got 1 | logs are kept\n" {
		t.Errorf("summary:%s", got)
	}
}

func TestExitStatusIsThatOfTheTests(t *testing.T) {
	err := runTests(filepath.Join(t.TempDir(), "skips"), []string{"sh", "-c", `[ "$1" = -json ] && exit 3`, "test"})
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 3 {
		t.Errorf("got %v", err)
	}
	if err := printSummary(t.TempDir()); err == nil || errors.Is(err, os.ErrNotExist) {
		t.Errorf("an unreadable list: %v", err)
	}
}

func TestFailedCommandIsInTheSummary(t *testing.T) {
	path := filepath.Join(t.TempDir(), "skips")
	if err := runCommand(path, []string{"true"}); err != nil {
		t.Fatal(err)
	}
	err := runCommand(path, []string{"sh", "-c", "echo a.go:1:; echo unused >&2; exit 3"})
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 3 {
		t.Errorf("got %v", err)
	}
	skips, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const want = "\nSkipped tests: 0\n\nFailed:\n  sh -c echo a.go:1:; echo unused >&2; exit 3: a.go:1: unused\n"
	if got := summarize(string(skips)); got != want {
		t.Errorf("summary:%s", got)
	}
}

func TestProcessTestsAreSelectedForTheSecondRun(t *testing.T) {
	const events = `{"Action":"output","Package":"a","Test":"TestOne","Output":"    a_test.go:5: process test: it runs without -short\n"}
{"Action":"output","Package":"a","Test":"TestOne","Output":"    a_test.go:6: a message of its cleanup\n"}
{"Action":"skip","Package":"a","Test":"TestOne"}
{"Action":"output","Package":"b","Test":"TestTwo/case","Output":"    b_test.go:5: process test: it runs without -short\n"}
{"Action":"skip","Package":"b","Test":"TestTwo/case"}
{"Action":"pass","Package":"b","Test":"TestTwo"}
{"Action":"output","Package":"b","Test":"TestThree","Output":"    b_test.go:9: process test: it runs without -short\n"}
{"Action":"skip","Package":"b","Test":"TestThree"}
{"Action":"output","Package":"c","Test":"TestMount","Output":"    c_test.go:7: needs root\n"}
{"Action":"skip","Package":"c","Test":"TestMount"}
`
	var out, records strings.Builder
	if err := report(strings.NewReader(events), &out, &records); err != nil {
		t.Fatal(err)
	}
	if got := selectProcessTests(records.String()); got != "-run=^(TestOne|TestThree|TestTwo)$ b a" {
		t.Errorf("selected %q", got)
	}
	const want = "\nSkipped tests: 1\n  needs root (1)\n      c TestMount\n\nProcess tests that belong to `make check-rest`: 3\n"
	if got := summarize(records.String()); got != want {
		t.Errorf("summary:%s", got)
	}
	if err := printProcessTests(filepath.Join(t.TempDir(), "missing")); err == nil {
		t.Error("a missing report selected tests")
	}
}

func TestStepTimesAreSummed(t *testing.T) {
	records := timePrefix + "vet 40s\n" + timePrefix + "short 3s\n" + timePrefix + "vet 40s\n"
	if got := strings.Join(strings.Fields(summarize(records)), " "); got != "Skipped tests: 0 Elapsed: vet 1m20s short 3s" {
		t.Errorf("summary: %s", got)
	}
}
