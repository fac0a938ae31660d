package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// event is a line of `go test -json`.
type event struct{ Action, Package, Test, Output string }

// logPrefix begins each message of t.Log and t.Skip.
var logPrefix = regexp.MustCompile(`^\s+\S+\.go:\d+: `)

// failedPrefix marks a failure in the list of skipped tests.
const failedPrefix = "\t\t"

// messagesKept is how many messages the summary has of a failed test. The cause often precedes those of its cleanup.
const messagesKept = 4

// packageRun holds a package's output until its result is known.
type packageRun struct {
	lines    []event
	settled  map[string]bool     // tests that passed or were skipped
	messages map[string][]string // the last ones that each test logged
}

// report prints one line for each package that passes and, for one that fails, the output of all but its passed tests.
// It writes each skipped test to skips as a reason, a tab and a name, and each failure after failedPrefix.
func report(events io.Reader, out, skips io.Writer) (failures error) {
	write := func(to io.Writer, text string) {
		if _, err := io.WriteString(to, text); failures == nil {
			failures = err
		}
	}
	runs := map[string]*packageRun{}
	for lines := bufio.NewReader(events); ; {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Output: string(line)}
		}
		if e.Package == "" { // build output
			write(out, e.Output)
		} else {
			if runs[e.Package] == nil {
				runs[e.Package] = &packageRun{settled: map[string]bool{}, messages: map[string][]string{}}
			}
			text, skip := runs[e.Package].take(e)
			write(out, text)
			write(skips, skip)
		}
		if err == io.EOF {
			return failures
		} else if err != nil {
			return errors.Join(failures, err)
		}
	}
}

func (r *packageRun) take(e event) (text, skip string) {
	switch {
	case e.Action == "output":
		if prefix := logPrefix.FindString(e.Output); prefix != "" {
			message := strings.Join(strings.Fields(e.Output[len(prefix):]), " ")
			r.messages[e.Test] = append(r.lastMessages(e.Test, messagesKept-1), fmt.Sprintf("%.300s", message))
		}
		if !strings.HasPrefix(e.Output, "=== ") {
			r.lines = append(r.lines, e)
		}
	case e.Test != "" && e.Action == "skip":
		skip = fmt.Sprintf("%s\t%s %s\n", strings.Join(r.lastMessages(e.Test, 1), ""), e.Package, e.Test)
		fallthrough
	case e.Test != "" && e.Action == "pass":
		r.settled[e.Test] = true
	case e.Test != "" && e.Action == "fail":
		skip = fmt.Sprintf("%s%s %s: %s\n", failedPrefix, e.Package, e.Test, strings.Join(r.messages[e.Test], " | "))
	case e.Test == "" && e.Action == "fail":
		skip = failedPrefix + e.Package + "\n"
		var all strings.Builder
		for _, line := range r.lines {
			if !r.settled[line.Test] {
				all.WriteString(line.Output)
			}
		}
		text, r.lines = all.String(), nil
	case e.Test == "" && (e.Action == "pass" || e.Action == "skip") && len(r.lines) > 0:
		text, r.lines = r.lines[len(r.lines)-1].Output, nil
	}
	return text, skip
}

func (r *packageRun) lastMessages(test string, count int) []string {
	all := r.messages[test]
	return all[max(0, len(all)-count):]
}

// commandFailure returns the line that lists a failed command with the start of its output.
func commandFailure(argv []string, output string) string {
	return fmt.Sprintf("%s%s: %.200s\n", failedPrefix, strings.Join(argv, " "), strings.Join(strings.Fields(output), " "))
}

// summarize groups the lines that report wrote by reason. Failures come last, where a shortened CI log keeps them.
func summarize(skips string) string {
	lines := slices.Compact(slices.Sorted(strings.Lines(skips)))
	tests := map[string][]string{}
	var failed []string
	for _, line := range lines {
		if failure, ok := strings.CutPrefix(line, failedPrefix); ok {
			failed = append(failed, failure)
			continue
		}
		reason, name, _ := strings.Cut(line, "\t")
		tests[reason] = append(tests[reason], name)
	}
	text := fmt.Sprintf("\nSkipped tests: %d\n", len(lines)-len(failed))
	for _, reason := range slices.Sorted(maps.Keys(tests)) {
		text += fmt.Sprintf("  %s (%d)\n      %s", reason, len(tests[reason]), strings.Join(tests[reason], "      "))
	}
	if len(failed) > 0 {
		text += "\nFailed:\n  " + strings.Join(failed, "  ")
	}
	return text
}
