package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// event is a line of `go test -json`.
type event struct{ Action, Package, Test, Output string }

// logPrefix begins each message of t.Log and t.Skip.
var logPrefix = regexp.MustCompile(`^\s+\S+\.go:\d+: `)

// These start the lines of the file that are not skipped tests.
const (
	failedPrefix  = "\t\t"
	timePrefix    = "\ttime\t"    // a step and the duration of one of its commands
	processPrefix = "\tprocess\t" // a package and a top-level test
)

// processSkip starts the message with which test/kit/ringlogtest skips a process test under -short.
const processSkip = "process test:"

// messagesKept is how many messages the summary has of a failed test. The cause often precedes those of its cleanup.
const messagesKept = 4

// packageRun holds a package's output until its result is known.
type packageRun struct {
	lines    []event
	settled  map[string]bool     // tests that passed or were skipped
	messages map[string][]string // the last ones that each test logged
	process  map[string]bool     // tests that logged processSkip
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
				runs[e.Package] = &packageRun{settled: map[string]bool{}, messages: map[string][]string{}, process: map[string]bool{}}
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
			if strings.HasPrefix(message, processSkip) {
				r.process[e.Test] = true
				topLevel, _, _ := strings.Cut(e.Test, "/")
				skip = fmt.Sprintf("%s%s %s\n", processPrefix, e.Package, topLevel)
			}
		}
		if !strings.HasPrefix(e.Output, "=== ") {
			r.lines = append(r.lines, e)
		}
	case e.Test != "" && e.Action == "skip" && !r.process[e.Test]:
		skip = fmt.Sprintf("%s\t%s %s\n", strings.Join(r.lastMessages(e.Test, 1), ""), e.Package, e.Test)
		fallthrough
	case e.Test != "" && (e.Action == "pass" || e.Action == "skip"):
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
	var skipped, processTests int
	for _, line := range lines {
		switch {
		case strings.HasPrefix(line, failedPrefix):
			failed = append(failed, line[len(failedPrefix):])
		case strings.HasPrefix(line, processPrefix):
			processTests++
		case !strings.HasPrefix(line, timePrefix):
			reason, name, _ := strings.Cut(line, "\t")
			tests[reason] = append(tests[reason], name)
			skipped++
		}
	}
	text := fmt.Sprintf("\nSkipped tests: %d\n", skipped)
	for _, reason := range slices.Sorted(maps.Keys(tests)) {
		text += fmt.Sprintf("  %s (%d)\n      %s", reason, len(tests[reason]), strings.Join(tests[reason], "      "))
	}
	if processTests > 0 {
		text += fmt.Sprintf("\nProcess tests that belong to `make check-rest`: %d\n", processTests)
	}
	text += stepTimes(skips)
	if len(failed) > 0 {
		text += "\nFailed:\n  " + strings.Join(failed, "  ")
	}
	return text
}

// stepTimes lists the total time of each step, in the order in which the steps first finished a command.
func stepTimes(records string) string {
	var steps []string
	totals := map[string]time.Duration{}
	for line := range strings.Lines(records) {
		record, ok := strings.CutPrefix(line, timePrefix)
		if !ok {
			continue
		}
		step, value, _ := strings.Cut(strings.TrimSpace(record), " ")
		elapsed, _ := time.ParseDuration(value) // runStep wrote it
		if !slices.Contains(steps, step) {
			steps = append(steps, step)
		}
		totals[step] += elapsed
	}
	if len(steps) == 0 {
		return ""
	}
	text := "\nElapsed:\n"
	for _, step := range steps {
		text += fmt.Sprintf("  %-20s %v\n", step, totals[step])
	}
	return text
}

// selectProcessTests returns the -run flag and the packages of the recorded process tests, or "" if there are none.
// The packages with the most tests come first, so that they start first.
func selectProcessTests(records string) string {
	names, counts := map[string]bool{}, map[string]int{}
	for line := range strings.Lines(records) {
		if record, ok := strings.CutPrefix(line, processPrefix); ok {
			path, name, _ := strings.Cut(strings.TrimSpace(record), " ")
			names[name] = true
			counts[path]++
		}
	}
	if len(names) == 0 {
		return ""
	}
	packages := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
	return fmt.Sprintf("-run=^(%s)$ %s", strings.Join(slices.Sorted(maps.Keys(names)), "|"), strings.Join(packages, " "))
}
