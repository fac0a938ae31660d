package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/group/share"
)

// TestOnlyFailuresUseAttempts runs each case with two attempts for a job, and no back-off.
func TestOnlyFailuresUseAttempts(t *testing.T) {
	t.Parallel()
	tests := map[string]func(consumeSite){
		"codes": execObeysExitCodes, "missing": execSparesJobsFromAMissingCommand, "input": execPassesJobsAsData, "stop": execFinishesItsJobOnAStop,
		"closed": execSparesJobsFromAClosedOutput, "pipe": pipeSparesUnreadJobs, "crash": jobThatCrashesItsReaderDies, "count": countSparesFetchedJobs,
		"bad-job": jobThatCannotRunDies, "bad-script": execSparesJobsFromAMisspelledScript,
	}
	for name, test := range tests {
		tests[name] = func(s consumeSite) {
			s.run(exitOK, "", "config set group TOPIC share.delivery.count.limit=2 ringlog.share.retry.backoff.ms=0")
			test(s)
		}
	}
	overBothProtocols(t, tests)
}

// execLine returns the command line of a worker that runs a script.
func (s consumeSite) execLine(script string) string {
	path := filepath.Join(s.t.TempDir(), "job")
	s.check(os.WriteFile(path, []byte(script), 0o600))
	return "consume TOPIC --queue TOPIC --exec .${IFS}" + path // the line is split at spaces
}

// expectAttempts finishes the queue, whose jobs must be as in "value#attempt", in any order.
func (s consumeSite) expectAttempts(want ...string) {
	s.t.Helper()
	s.protocol = "" // for --until
	output, _ := s.run(exitOK, "", s.execLine(`read job; echo "$job#$RINGLOG_JOB_ATTEMPT"`)+" -u end")
	expect(s.t, "the remaining jobs", strings.Join(slices.Sorted(strings.FieldsSeq(output)), " "), strings.Join(want, " "))
}

func (s consumeSite) expectDead(reasons ...string) {
	s.t.Helper()
	list, _ := s.run(exitOK, "", "queue redrive TOPIC")
	requireAll(s.t, list, reasons...)
}

func execObeysExitCodes(s consumeSite) {
	s.run(exitOK, "0\n65\n3\n", "produce TOPIC -p 0")
	line := s.execLine(`read code; echo "$code#$RINGLOG_JOB_ATTEMPT"; echo "trouble with $code" >&2; exit $code`)
	output, complaint := s.run(exitOK, "", line+" -n 4")
	expect(s.t, "the runs", output, "0#1\n65#1\n3#1\n3#2\n")
	requireAll(s.t, complaint, "trouble with 3", "job failed on attempt 2: offset 2")
	s.expectDead("exit status 65: trouble with 65", "exit status 3: trouble with 3")

	s.run(exitOK, "75\n", "produce TOPIC -p 0")
	output, _ = s.run(exitOK, "", line+" -n 4 --postpone-delay 1ms")
	expect(s.t, "the postponed runs", output, strings.Repeat("75#1\n", 4))
	s.run(exitOK, "", line+" -n 1 --postpone-delay 1h")
	description, _ := s.run(exitOK, "", "queue describe TOPIC --json")
	requireAll(s.t, description, `"backed_off": 1`)
}

func execSparesJobsFromAMissingCommand(s consumeSite) {
	s.run(exitOK, "a\nb\n", "produce TOPIC -p 0")
	for _, command := range []string{"/no/such/command", "/dev/null", "no-such-command"} {
		_, complaint := s.run(exitFailed, "", "consume TOPIC --queue TOPIC --exec "+command)
		requireAll(s.t, complaint, "cannot run the command", command)
	}
	for _, flags := range []string{"--exec if", "--exec=", "--exec true --ack reject -n 1", "--postpone-delay 1s", "--exec true --postpone-delay 9us"} {
		s.run(exitUsage, "", "consume TOPIC --queue TOPIC "+flags)
	}
	s.run(exitUsage, "", "consume TOPIC --exec true")
	s.expectAttempts("a#1", "b#1")
}

func jobThatCannotRunDies(s consumeSite) {
	s.run(exitOK, "no-such-command\ntrue\n/dev/null\ntrue\n", "produce TOPIC -p 0")
	s.run(exitOK, "", s.execLine(`read program; $program`)+" -n 7") // the first run uses no attempt
	s.expectDead("exit status 127", "exit status 126")
	s.expectAttempts()
}

func execSparesJobsFromAMisspelledScript(s consumeSite) {
	line := s.execLine(`read job; no-such-command "$job"`)
	s.run(exitOK, "a\n", "produce TOPIC -p 0")
	s.run(exitFailed, "", line+" -n 100")
	s.run(exitOK, strings.Repeat("a\n", execSuspectsMax), "produce TOPIC -p 0")
	for range 2 {
		_, complaint := s.run(exitFailed, "", line)
		requireAll(s.t, complaint, "cannot run the command", "no-such-command")
	}
	s.expectAttempts(slices.Repeat([]string{"a#1"}, execSuspectsMax+1)...)
}

func TestCommandThatStopsWorkingCostsFewAttempts(t *testing.T) {
	var h commandHistory
	h.noteSuccess()
	for offset := range int64(3 * execSuspectsMax) {
		if h.blamesCommand(jobPosition{offset: offset}, 2, true) {
			t.Fatalf("the retry of offset %d ends the run", offset)
		}
	}
	for offset := range int64(execSuspectsMax) {
		if got := h.blamesCommand(jobPosition{offset: offset}, 1, true); got != (offset == execSuspectsMax-1) {
			t.Fatalf("at offset %d, the command is blamed: %t", offset, got)
		}
	}
}

func TestMissingProgramIsRecognized(t *testing.T) {
	app := new(application)
	app.environ = os.Environ()
	for command, want := range map[string]bool{
		"no-such-command": true, " no-such-command -v | cat": true, "./no-such-command; :": true, "/dev/null x": true,
		"sh": false, "/bin/sh -e": false, "read x; $x": false, "if x; then y; fi": false, "A=1 x": false, "f () { x; }; f": false, "$(cat)": false,
	} {
		if got := (&jobRunner{app: app, command: command}).lacksProgram(); got != want {
			t.Errorf("%q lacks its program: %t", command, got)
		}
	}
}

func execPassesJobsAsData(s consumeSite) {
	const text = "$(exit 1); `exit 1` '\"\x00"
	large := []byte(strings.Repeat("x", 200_000)) // more than a pipe or a variable can take
	s.check(s.client().ProduceSync(s.t.Context(), &kgo.Record{Key: []byte("$k 1"), Value: []byte(text), Timestamp: time.UnixMilli(1e12)},
		&kgo.Record{Key: large, Value: large}, &kgo.Record{Key: []byte{0}}).FirstErr())
	output, _ := s.run(exitOK, "", s.execLine(`cat; echo "$RINGLOG_JOB_QUEUE $RINGLOG_JOB_TOPIC $RINGLOG_JOB_PARTITION $RINGLOG_JOB_OFFSET $RINGLOG_JOB_TIMESTAMP $RINGLOG_JOB_KEY"`)+" -n 1 --format %v")
	expect(s.t, "the first job", output, text+s.topic+" "+s.topic+" 0 0 1000000000000 $k 1\n")
	output, _ = s.run(exitOK, "", s.execLine(`echo "$RINGLOG_JOB_OFFSET ${RINGLOG_JOB_KEY-none}"`)+" -n 2")
	expect(s.t, "a command that reads nothing", output, "1 none\n2 none\n")
	s.expectAttempts()
}

func execFinishesItsJobOnAStop(s consumeSite) {
	s.run(exitOK, "a\nb\n", "produce TOPIC -p 0")
	proceed := filepath.Join(s.t.TempDir(), "proceed")
	reader, writer := s.pipe()
	interrupt, wait := s.start(writer, s.execLine("cat; until [ -e "+proceed+" ]; do sleep 0.05; done"))
	_, err := bufio.NewReader(reader).ReadString('\n')
	s.check(err)
	interrupt()
	s.check(os.WriteFile(proceed, nil, 0o600))
	if code, complaint := wait(); code != exitOK {
		s.t.Fatalf("exit code %d: %s", code, complaint)
	}
	s.expectAttempts("b#1")
}

func execSparesJobsFromAClosedOutput(s consumeSite) {
	s.run(exitOK, "a\nb\n", "produce TOPIC -p 0")
	reader, writer := s.pipe()
	line := s.execLine("echo begun; while echo more; do :; done; exit 1")
	_, wait := s.start(writer, line)
	_, err := bufio.NewReader(reader).ReadString('\n')
	s.check(err)
	s.check(reader.Close())
	if code, complaint := wait(); code != exitFailed {
		s.t.Fatalf("exit code %d: %s", code, complaint)
	}
	s.expectAttempts("a#1", "b#1")
}

// readFromQueue has a reader that exits after some bytes, and returns them.
func (s consumeSite) readFromQueue(bytes int) string {
	reader, writer := s.pipe()
	_, wait := s.start(writer, "consume TOPIC --queue TOPIC")
	read := make([]byte, bytes)
	_, err := io.ReadFull(reader, read)
	s.check(err)
	s.check(reader.Close())
	if code, complaint := wait(); code != exitFailed {
		s.t.Fatalf("exit code %d: %s", code, complaint)
	}
	return string(read)
}

func pipeSparesUnreadJobs(s consumeSite) {
	s.run(exitOK, numberLines(1, 64), "produce TOPIC -p 0")
	var read string
	for _, jobs := range []int{1, 60, 1} { // 60 can end the trial, after which all jobs are locked
		read += s.readFromQueue(len(numberLines(1, jobs)))
	}
	var unread []string
	for job := range strings.Lines(numberLines(1, 64)) {
		if !strings.Contains(read, job) {
			unread = append(unread, strings.TrimSpace(job)+"#1")
		}
	}
	s.expectAttempts(unread...)
}

func jobThatCrashesItsReaderDies(s consumeSite) {
	s.run(exitOK, "poison\nb\n", "produce TOPIC -p 0")
	s.readFromQueue(2)
	s.readFromQueue(2)
	s.expectDead("in the middle of the job")
	s.expectAttempts("b#1")
}

func countSparesFetchedJobs(s consumeSite) {
	s.run(exitOK, "a\na\n", "produce TOPIC -p 0")
	s.run(exitOK, "", "consume TOPIC --queue TOPIC -n 1")
	reader, writer := io.Pipe()
	_, wait := s.start(writer, "consume TOPIC --queue TOPIC -n 3")
	lines := bufio.NewReader(reader)
	_, err := lines.ReadString('\n')
	s.check(err)
	go io.Copy(io.Discard, lines)
	defer reader.Close()
	s.run(exitOK, "b\nb\nc\nd\n", "produce TOPIC -p 0") // the worker fetches three of them, and needs two
	if code, complaint := wait(); code != exitOK {
		s.t.Fatalf("exit code %d: %s", code, complaint)
	}
	s.expectAttempts("c#1", "d#1")
}

// signalOnWrite ends a context when the command has begun.
type signalOnWrite context.CancelFunc

func (s signalOnWrite) Write(text []byte) (int, error) {
	s()
	return len(text), nil
}

func TestStoppedCommandUsesNoAttempt(t *testing.T) {
	t.Parallel()
	for script, grace := range map[string]time.Duration{
		"echo; sleep 1000":                                       time.Millisecond,
		"trap 'exit 0' TERM; echo; sleep 1000":                   time.Millisecond,
		"trap '' TERM; echo; sleep 1000":                         time.Millisecond,
		"echo; until [ -e $DONE ]; do sleep 0.05; done; kill $$": time.Hour, // as when a supervisor signals every process
	} {
		ctx, cancel := context.WithCancel(t.Context())
		done := filepath.Join(t.TempDir(), "done")
		context.AfterFunc(ctx, func() { _ = os.WriteFile(done, nil, 0o600) })
		app := &application{written: &watchedOutput{Writer: signalOnWrite(cancel)}}
		app.errorOutput, app.environ = io.Discard, append(os.Environ(), "DONE="+done)
		runner := jobRunner{app: app, command: script, stopGrace: grace, killGrace: 50 * time.Millisecond, outputClosed: func() bool { return false }}
		if got, err := runner.run(ctx, t.Context(), new(kgo.Record), 1, func() {}); got != givenBack || err != context.Canceled {
			t.Errorf("%s: %+v, %v", script, got, err)
		}
	}
}

func TestCommandWithoutALockHasNoResult(t *testing.T) {
	t.Parallel()
	for script, killGrace := range map[string]time.Duration{
		"echo; exec sleep 1000":                                  time.Hour,
		"trap 'exit 0' TERM; echo; while :; do sleep 0.05; done": time.Hour,
		"trap '' TERM; echo; sleep 1000":                         time.Millisecond,
	} {
		locked, loseLock := context.WithCancel(t.Context())
		app := &application{written: &watchedOutput{Writer: signalOnWrite(loseLock)}}
		app.errorOutput, app.environ = io.Discard, os.Environ()
		runner := jobRunner{app: app, command: script, stopGrace: time.Hour, killGrace: killGrace}
		if got, err := runner.run(t.Context(), locked, new(kgo.Record), 1, func() {}); got != abandoned || err != nil {
			t.Errorf("%s: %+v, %v", script, got, err)
		}
	}
}

func TestCommandThatCrashesFailsItsJob(t *testing.T) {
	t.Parallel()
	app := &application{written: &watchedOutput{Writer: io.Discard}}
	app.errorOutput = io.Discard
	runner := jobRunner{app: app, command: "printf '%01000d\\nthe end\\n' 0 >&2; kill -9 $$", outputClosed: func() bool { return false }}
	got, err := runner.run(t.Context(), t.Context(), new(kgo.Record), 1, func() {})
	if err != nil || got.kind != share.Release || len(got.reason) != share.ReasonBytesMax || !strings.HasPrefix(got.reason, "signal: killed: 000") || !strings.HasSuffix(got.reason, "0 the end") {
		t.Errorf("%+v, %v", got, err)
	}
}
