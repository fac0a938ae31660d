//go:build unix

package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/internal/base/porttest"
	"ringlog/test/kit/ringlogtest"
)

// namedPipe is an output that nobody reads until the test does.
type namedPipe struct {
	path   string
	reader *os.File
}

func newNamedPipe(t *testing.T) namedPipe {
	p := namedPipe{path: filepath.Join(t.TempDir(), "pipe")}
	err := syscall.Mkfifo(p.path, 0o600)
	if err == nil {
		p.reader, err = os.OpenFile(p.path, os.O_RDWR, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.reader.Close() })
	return p
}

// fill writes empty lines until not one more byte fits.
func (p namedPipe) fill(t *testing.T) {
	descriptor, err := syscall.Open(p.path, syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(descriptor)
	for size := 4096; size > 0; {
		if _, err := syscall.Write(descriptor, bytes.Repeat([]byte("\n"), size)); err != nil {
			size /= 2
		}
	}
}

// readUntil returns the lines up to the first that contains text.
func (p namedPipe) readUntil(t *testing.T, text string) string {
	t.Helper()
	_ = p.reader.SetReadDeadline(time.Now().Add(time.Minute))
	var read strings.Builder
	for lines := bufio.NewScanner(p.reader); lines.Scan(); {
		if fmt.Fprintln(&read, lines.Text()); strings.Contains(lines.Text(), text) {
			return read.String()
		}
	}
	t.Fatalf("no %q in:\n%s", text, strings.TrimSpace(read.String()))
	return ""
}

// serveInto starts a broker whose standard error is the pipe. It is killed if it hangs.
func serveInto(t *testing.T, stderr namedPipe, flags ...string) *exec.Cmd {
	binary := ringlogtest.Binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	output, err := os.OpenFile(stderr.path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	command := exec.CommandContext(ctx, binary, append([]string{"serve", "--data-dir", t.TempDir(), "--admin-addr", "off", "--journal-bytes", "1MiB"}, flags...)...)
	command.Stderr = output
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = command.Process.Kill(), command.Wait() })
	return command
}

func TestBlockedOutputsDelayOnlyAdministration(t *testing.T) {
	t.Parallel()
	stderr, audit := newNamedPipe(t), newNamedPipe(t)
	address := fmt.Sprint("127.0.0.1:", porttest.Take(t, 1)[0])
	broker := serveInto(t, stderr, "--kafka-addr", address, "--audit-log-file", audit.path,
		"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "--set", "allow.everyone.if.no.acl.found=true")
	stderr.readUntil(t, "msg=ready")
	s := script{variables: map[string]string{"RINGLOG_BROKERS": address}}
	fail := func(want, input string, arguments ...string) {
		t.Helper()
		if _, complaint, code := s.execute(t, strings.NewReader(input), arguments...); code == exitOK || !strings.Contains(complaint, want) {
			t.Fatalf("%s: exit code %d, want %q in:\n%s", arguments, code, want, complaint)
		}
	}
	stderr.fill(t)
	succeed(t, s, "", "topic", "create", "orders")
	succeed(t, s, "", "topic", "create", "private")
	succeed(t, s, "", "acl", "create", "--allow-principal", "User:ANONYMOUS", "--topic", "private", "--operation", "describe")
	audit.fill(t)

	fail("AUTHORIZATION", "x\n", "produce", "private") // audited by the event loop
	fail("REQUEST_TIMED_OUT", "", "topic", "create", "unrecorded")
	succeed(t, s, "first\n", "produce", "orders")
	if records := succeed(t, s, "", "consume", "orders", "--until", "end"); records != "first\n" {
		t.Errorf("consumed %q", records)
	}

	if entries := audit.readUntil(t, "unrecorded"); !strings.Contains(entries, `"denied"`) {
		t.Errorf("the denial is missing:\n%s", strings.TrimSpace(entries))
	}
	if topics := succeed(t, s, "", "topic", "list"); strings.Contains(topics, "unrecorded") {
		t.Errorf("the rejected request created its topic:\n%s", topics)
	}
	stderr.readUntil(t, "rejected because the audit log is blocked")
	stderr.fill(t)
	audit.fill(t)
	fail("AUTHORIZATION", "x\n", "produce", "private")
	stopWith(t, broker, syscall.SIGTERM)
}

func TestAFailedBrokerExitsAlthoughStandardErrorIsBlocked(t *testing.T) {
	t.Parallel()
	stderr := newNamedPipe(t)
	stderr.fill(t)
	broker := serveInto(t, stderr, "--kafka-addr", "127.0.0.1:0", "--memory", "1000000GiB")
	if err := broker.Wait(); broker.ProcessState.ExitCode() != int(exitFailed) {
		t.Errorf("it ended with %v", err)
	}
}

func TestLogLevelChangesAndNeverHidesAuditEntries(t *testing.T) {
	t.Parallel()
	stderr := newNamedPipe(t)
	address := fmt.Sprint("127.0.0.1:", porttest.Take(t, 1)[0])
	serveInto(t, stderr, "--kafka-addr", address, "--log-level", "warn",
		"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "--set", "allow.everyone.if.no.acl.found=true")
	s := script{variables: map[string]string{"RINGLOG_BROKERS": address}}
	do := func(line string) string { return succeed(t, s, "", strings.Fields(line)...) }
	expectLevel := func(want string) {
		t.Helper()
		if got := do("config get broker 1 log-level"); !strings.HasPrefix(got, "log-level="+want) {
			t.Fatalf("want %s:\n%s", want, got)
		}
	}
	reject := func(line, want string) {
		t.Helper()
		if _, complaint, code := s.execute(t, strings.NewReader(""), strings.Fields(line)...); code == exitOK || !strings.Contains(complaint, want) {
			t.Fatalf("%s: exit code %d, want %q in:\n%s", line, code, want, complaint)
		}
	}
	do("topic list --wait 60s")
	do("config set broker 1 log-level=debug --dry-run")
	reject("config set broker 1 log-level=loud", "not DEBUG, INFO")
	reject("config set broker 1 log-level=debug max.connections=5", "command of its own")
	expectLevel("warn")

	do("config set broker all log-level=debug")
	expectLevel("debug")
	do("topic create orders -p 3 -r 1")
	do("group reset billing --topic orders --to beginning --execute") // loads a coordinator
	stderr.readUntil(t, "level=DEBUG")

	do("config set broker 1 log-level=error")
	do("topic create audited")
	do("config set broker 1 --unset log-level")
	expectLevel("warn")
	if lines := stderr.readUntil(t, "Create Topic:audited"); !strings.Contains(lines, "log level of node 1 to ERROR") {
		t.Errorf("the change was not audited:\n%s", lines)
	}

	do("acl create --allow-principal User:ANONYMOUS --cluster --operation describe_configs")
	reject("config set broker 1 log-level=debug", "AUTHORIZATION")
	expectLevel("warn")
}
