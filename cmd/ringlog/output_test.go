package main

import (
	"strings"
	"syscall"
	"testing"
)

// fullDisk is a file on one: it takes nothing.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

// A script that writes a report to a file goes by the exit code. With a full disk the file is empty, whoever writes and in whatever form.
func TestAReportThatCannotBeWrittenIsAFailure(t *testing.T) {
	for _, line := range []string{"settings", "settings --json", "version", "--version", "--help", "topic create --help", "completion bash"} {
		var complaint strings.Builder
		code := run(t.Context(), environment{input: strings.NewReader(""), output: fullDisk{}, errorOutput: &complaint,
			variable: func(string) string { return "" }}, strings.Fields(line))
		if code != exitFailed || !strings.Contains(complaint.String(), "writing the report: no space left on device") {
			t.Errorf("%s: exit code %d, want %d, and a word about the disk, not %q", line, code, exitFailed, &complaint)
		}
	}
}

// Clients choose the ids of groups and members, and Kafka takes any bytes: none may steer the terminal of who lists them, nor
// look like a row of its own.
func TestTablesQuoteWhatSteersATerminal(t *testing.T) {
	var output strings.Builder
	table(&output, [][]string{{"GROUP", "STATE"}, {"\x1b[31mred\r\nbilling\tStable", "Empty"}, {"\xff", "Empty"}, {"Käufe 1", "Stable"}})
	want := []string{"GROUP", `"\x1b[31mred\r\nbilling\tStable"`, `"\xff"`, "Käufe 1"}
	lines := strings.Split(strings.TrimSuffix(output.String(), "\n"), "\n")
	if len(lines) != len(want) {
		t.Fatalf("%d lines, want %d:\n%q", len(lines), len(want), output.String())
	}
	for i, line := range lines {
		if !strings.HasPrefix(line, want[i]+" ") {
			t.Errorf("line %d is %q, want it to begin with %q", i, line, want[i])
		}
	}
}

// requireAll notes what is not in a command's output.
func requireAll(t *testing.T, output string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(output, want) {
			t.Errorf("no %q in\n%s", want, output)
		}
	}
}
