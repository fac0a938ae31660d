package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/server"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// serveOnce runs the binary with arguments that must make it give up, and
// returns its exit code and what it said.
func serveOnce(t *testing.T, arguments ...string) (code int, complaint string) {
	t.Helper()
	command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), append([]string{"serve", "--memory", "256MiB"}, arguments...)...)
	output, err := command.CombinedOutput()
	if err == nil {
		t.Fatalf("it ended well:\n%s", output)
	}
	return command.ProcessState.ExitCode(), string(output)
}

func TestASecondBrokerIsToldWhatToDo(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})

	code, complaint := serveOnce(t, "--data-dir", broker.DataDirectory, "--kafka-addr", "127.0.0.1:0", "--admin-addr", "off")
	if code != int(exitFailed) || !strings.Contains(complaint, "choose another directory with --data-dir") {
		t.Errorf("on the same directory: exit code %d, %s", code, complaint)
	}
	code, complaint = serveOnce(t, "--data-dir", t.TempDir(), "--kafka-addr", broker.Address, "--admin-addr", "off")
	if code != int(exitFailed) || !strings.Contains(complaint, "choose another address with --kafka-addr\n") || strings.Contains(complaint, "--admin-addr") {
		t.Errorf("on the same address: exit code %d, %s", code, complaint)
	}
	code, complaint = serveOnce(t, "--data-dir", t.TempDir(), "--kafka-addr", "127.0.0.1:0", "--admin-addr", broker.AdminAddress)
	if code != int(exitFailed) || !strings.Contains(complaint, "choose another address with --admin-addr\n") || strings.Contains(complaint, "--kafka-addr") {
		t.Errorf("on the same admin address: exit code %d, %s", code, complaint)
	}
}

// TestASignalThatComesTwiceStopsInOrder: timeout(1) tells the process and then its group, to which the process belongs.
func TestASignalThatComesTwiceStopsInOrder(t *testing.T) {
	command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), "serve", "--memory", "256MiB", "--journal-bytes", "4MiB",
		"--data-dir", t.TempDir(), "--kafka-addr", "127.0.0.1:0", "--admin-addr", "off")
	output, err := command.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	var last string
	for lines := bufio.NewScanner(output); lines.Scan(); {
		last = lines.Text()
		if strings.Contains(last, "msg=ready") || strings.Contains(last, "msg=stopping") {
			if err := command.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := command.Wait(); err != nil || !strings.Contains(last, "msg=stopped") {
		t.Errorf("it ends with %v; its last line is %q", err, last)
	}
}

func TestWhatAnAddressLacksIsSaidOfItsOwnFlag(t *testing.T) {
	config := server.Config{KafkaAddr: "127.0.0.1:80", AdminAddr: "127.0.0.1:81", DataDir: "data"}
	for _, test := range []struct {
		setting string
		cause   error
		want    string
	}{
		{"kafka-addr", syscall.EACCES, "a port from 1024 on with --kafka-addr"},
		{"admin-addr", syscall.EADDRNOTAVAIL, "one of its own with --admin-addr"},
		{"kafka-addr", syscall.EADDRINUSE, "another process listens there"},
		{"data-dir", syscall.EACCES, "look at the owner of data"},
		{"ringlog.cpu.affinity", syscall.EPERM, "--cpu-affinity off"},
	} {
		if got := settingHint(&server.SettingError{Setting: test.setting, Err: test.cause}, config); !strings.Contains(got, test.want) {
			t.Errorf("%s, %v: %q", test.setting, test.cause, got)
		}
	}
}

func TestABrokerThatCannotKeepItsDataSaysWhatToDo(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, directory := range []string{"/proc/ringlog", "/proc", file, filepath.Join(file, "below")} {
		code, complaint := serveOnce(t, "--data-dir", directory, "--kafka-addr", "127.0.0.1:0", "--admin-addr", "off")
		if code != int(exitFailed) || !strings.Contains(complaint, directory) || !strings.Contains(complaint, "with --data-dir") {
			t.Errorf("%s: exit code %d, %s", directory, code, complaint)
		}
	}
}

// TestTheAdminAddressIsNotTakenForTheBrokers: 9644 for 9092 is a slip that clients only show as a time-out.
func TestTheAdminAddressIsNotTakenForTheBrokers(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	_, complaint, code := script{}.execute(t, strings.NewReader(""), "topic", "list", "--brokers", broker.AdminAddress)
	if code != exitUnreachable || !strings.Contains(complaint, broker.AdminAddress+" answers by HTTP") || !strings.Contains(complaint, "--brokers "+broker.Address+"\n") {
		t.Errorf("a broker's: exit code %d, %s", code, complaint)
	}

	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	address := other.Listener.Addr().String()
	_, complaint, code = script{}.execute(t, strings.NewReader(""), "topic", "list", "--brokers", address)
	if code != exitUnreachable || !strings.Contains(complaint, address+" answers by HTTP") || !strings.Contains(complaint, "--brokers host:port") {
		t.Errorf("another server's: exit code %d, %s", code, complaint)
	}
}

// TestAWrongAdvertisedAddressIsNamed: a broker that can be reached and sends its
// clients elsewhere is the first wall that Kafka's users hit; clients only
// ever show a time-out.
func TestAWrongAdvertisedAddressIsNamed(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--advertised-addr", "127.0.0.1:1"}})
	_, complaint, code := script{}.execute(t, strings.NewReader(""), "topic", "list", "--brokers", broker.Address)
	if code != exitUnreachable || !strings.Contains(complaint, broker.Address+" answers, and tells clients to use 127.0.0.1:1") ||
		!strings.Contains(complaint, "--advertised-addr") {
		t.Errorf("exit code %d, %s", code, complaint)
	}
}

func TestTheFileIsReadAndFlagsWin(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "ringlog.toml")
	if err := os.WriteFile(file, []byte("num.partitions = 5\nio = \"uring\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	broker := ringlogtest.Start(t, ringlogtest.Options{IO: "portable", Flags: []string{"--config", file, "--json"}})
	if log := broker.Log(); !strings.Contains(log, `"io":"portable"`) {
		t.Errorf("the flag --io did not win over the file, or the log is not JSON:\n%s", log)
	}
	output, complaint, code := script{}.execute(t, strings.NewReader(""), "topic", "create", "five", "--brokers", broker.Address)
	if code != exitOK {
		t.Fatal(output, complaint)
	}
	output, complaint, _ = script{}.execute(t, strings.NewReader(""), "topic", "list", "--json", "--brokers", broker.Address)
	var topics []topicSummary
	if err := json.Unmarshal([]byte(output), &topics); err != nil || len(topics) != 1 || topics[0].Partitions != 5 {
		t.Errorf("num.partitions of the file did not hold: %s%s", output, complaint)
	}
}

func TestOperatorsSeeHealthAndMetrics(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	get := func(path string) (int, string) {
		t.Helper()
		response, err := http.Get("http://" + broker.AdminAddress + path)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		return response.StatusCode, string(body)
	}
	if status, body := get("/healthz"); status != http.StatusOK {
		t.Errorf("/healthz answers %d: %s", status, body)
	}
	if status, body := get("/metrics"); status != http.StatusOK || !strings.Contains(body, "ringlog_") {
		t.Errorf("/metrics answers %d: %.300s", status, body)
	}
	broker.Stop()
}

// TestProduceEndsWhenTheBrokerIsGone: a command that cannot go on says so within
// its time limit, with what is known of the records.
func TestProduceEndsWhenTheBrokerIsGone(t *testing.T) {
	t.Parallel()
	testenv.WithGrowingTimeout(t, time.Second, func(timeout time.Duration) error { return killBrokerUnderProduce(t, timeout) })
}

func killBrokerUnderProduce(t *testing.T, timeout time.Duration) error {
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	if _, complaint, code := (script{}).execute(t, strings.NewReader(""), "topic", "create", "orders", "--brokers", broker.Address); code != exitOK {
		t.Fatal(complaint)
	}
	reader, writer := io.Pipe()
	defer writer.Close()
	type outcome struct {
		output, complaint string
		code              exitCode
	}
	ended := make(chan outcome, 1)
	go func() {
		output, complaint, code := script{}.execute(t, reader, "produce", "orders", "--brokers", broker.Address, "--timeout", timeout.String(), "--linger", "0s")
		reader.Close()
		ended <- outcome{output, complaint, code}
	}()
	_, _ = io.WriteString(writer, "first\n") // fails if the command has ended, which its outcome shows
	err := devcluster.Await(t.Context(), "the first record", func(context.Context) error {
		output, complaint, _ := script{}.execute(t, strings.NewReader(""), "consume", "orders", "--until", "end", "--brokers", broker.Address)
		if output == "" && len(ended) == 0 {
			return fmt.Errorf("it is not stored: %s", complaint)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	broker.Kill()
	_, _ = io.WriteString(writer, "second\n")
	got := <-ended
	if got.code == exitOK {
		t.Fatalf("produce succeeded without a broker\n%s%s", got.output, got.complaint)
	}
	if got.code != exitUnreachable || !strings.Contains(got.output, "1 record to orders") || !strings.Contains(got.complaint, "look before sending them again") || !strings.Contains(got.complaint, "--timeout") {
		return fmt.Errorf("exit code %d\n%s%s", got.code, got.output, got.complaint)
	}
	return nil
}

// TestConsumeEndsWhenTheBrokerIsGone: one that has an end to reach, that is; one
// that follows a topic waits for the broker to come back.
func TestConsumeEndsWhenTheBrokerIsGone(t *testing.T) {
	t.Parallel()
	testenv.WithGrowingTimeout(t, time.Second, func(timeout time.Duration) error { return killBrokerUnderConsume(t, timeout) })
}

func killBrokerUnderConsume(t *testing.T, timeout time.Duration) error {
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	produce := func(lines string) {
		t.Helper()
		if _, complaint, code := s.execute(t, strings.NewReader(lines), "produce", "orders"); code != exitOK {
			t.Fatal(complaint)
		}
	}
	if _, complaint, code := s.execute(t, strings.NewReader(""), "topic", "create", "orders"); code != exitOK {
		t.Fatal(complaint)
	}
	produce("first\n")
	ctx, stopFollowing := context.WithCancel(t.Context())
	defer stopFollowing()
	bounded := startConsumer(ctx, s, "--until", "5", "--timeout", timeout.String())
	following := startConsumer(ctx, s, "--timeout", timeout.String())
	if err := errors.Join(bounded.read("first\n"), following.read("first\n")); err != nil {
		return err
	}

	broker.Kill()
	code := <-bounded.ended
	if code == exitOK {
		t.Fatalf("consume succeeded before its end\n%s", bounded.complaint.String())
	}
	if code != exitUnreachable || !strings.Contains(bounded.complaint.String(), "ringlog serve") {
		return fmt.Errorf("with an end to reach: exit code %d\n%s", code, bounded.complaint.String())
	}
	following.awaitComplaint(t, "no broker answers at "+broker.Address)
	broker.Restart()
	following.awaitComplaint(t, "a broker answers again")
	produce("second\n")
	following.await(t, "first\nsecond\n")
	stopFollowing()
	if code := <-following.ended; code != exitOK {
		t.Errorf("following: exit code %d\n%s", code, following.complaint.String())
	}
	return nil
}

// A budget that the system does not grant, for ulimit -v, strict overcommit or a slip of the finger, is refused and no stack trace.
func TestMemoryThatCannotBeHadIsRefused(t *testing.T) {
	code, complaint := serveOnce(t, "--memory", "1000000GiB", "--data-dir", t.TempDir(), "--kafka-addr", "127.0.0.1:0", "--admin-addr", "off")
	if code != int(exitFailed) || strings.Contains(complaint, "goroutine") || !strings.Contains(complaint, "choose a smaller --memory") {
		t.Errorf("exit code %d\n%s", code, complaint)
	}
}

// serveWithLog runs a broker whose log the caller reads, and returns when it is ready. The shell command before it may be empty.
func serveWithLog(t *testing.T, before string) (command *exec.Cmd, address string, log *os.File) {
	t.Helper()
	log, written, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	command = exec.CommandContext(t.Context(), "sh", "-c", before+` exec "$0" "$@"`,
		ringlogtest.Binary(t), "serve", "--data-dir", t.TempDir(), "--kafka-addr", "127.0.0.1:0", "--admin-addr", "off", "--journal-bytes", "1MiB")
	command.Stderr = written
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	written.Close()
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if _, ready, found := strings.Cut(lines.Text(), "msg=ready kafka="); found {
			address, _, _ = strings.Cut(ready, " ")
			return command, address, log
		}
	}
	t.Fatal("it ended before it was ready")
	return nil, "", nil
}

// stopWith sends a signal to a broker, which must end in order by it.
func stopWith(t *testing.T, command *exec.Cmd, signal os.Signal) {
	t.Helper()
	if err := command.Process.Signal(signal); err != nil {
		t.Error(err)
	}
	if err := command.Wait(); err != nil {
		t.Errorf("it does not stop in order: %v", err)
	}
}

// The log goes through a pipe, to tee, grep or a program that keeps it, and that ends. Whatever the broker logs next, about a client's
// request, say, is no reason to end as well.
func TestABrokerOutlivesTheReaderOfItsLog(t *testing.T) {
	command, address, log := serveWithLog(t, "")
	log.Close()
	s := script{variables: map[string]string{"RINGLOG_BROKERS": address}}
	for _, topic := range []string{"first", "second"} { // each is a line
		succeed(t, s, "", "topic", "create", topic)
	}
	stopWith(t, command, syscall.SIGTERM)
}

// The terminal is closed in which a broker runs: it stops as it does with Ctrl-C, or goes on if nohup was before it.
func TestAClosedTerminalStopsABrokerInOrder(t *testing.T) {
	heard := make(chan os.Signal, 1)
	signal.Notify(heard, syscall.SIGHUP) // the tests may run under nohup, and what they start would inherit that
	defer signal.Stop(heard)
	command, _, _ := serveWithLog(t, "")
	stopWith(t, command, syscall.SIGHUP)

	command, address, _ := serveWithLog(t, `trap "" HUP;`)
	if err := command.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	succeed(t, script{variables: map[string]string{"RINGLOG_BROKERS": address}}, "", "topic", "create", "first")
	stopWith(t, command, syscall.SIGTERM)
}

// Somebody watches a topic, and it gets more partitions: what is written there is seen like the rest, from the first record on.
func TestWhoFollowsATopicSeesItsNewPartitions(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	succeed(t, s, "", "topic", "create", "orders")
	succeed(t, s, "first\n", "produce", "orders")
	ctx, stopFollowing := context.WithCancel(t.Context())
	following := startConsumer(ctx, s)
	following.await(t, "first\n")
	succeed(t, s, "", "topic", "alter", "orders", "--partitions", "2", "--yes")
	succeed(t, s, "second\n", "produce", "orders", "--partition", "1")
	following.await(t, "first\nsecond\n")
	stopFollowing()
	if code := <-following.ended; code != exitOK {
		t.Errorf("exit code %d\n%s", code, following.complaint.String())
	}
}

// Somebody copies a topic into a file, and the machine is shut down meanwhile: half a copy is no success. Who only follows the topic has
// got what was wanted.
func TestAnInterruptedCopyIsNoSuccess(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	for _, line := range []string{"topic create orders", "produce orders"} {
		if _, complaint, code := s.execute(t, strings.NewReader("first\n"), strings.Fields(line)...); code != exitOK {
			t.Fatal(complaint)
		}
	}
	for _, test := range []struct {
		flags []string
		want  exitCode
	}{
		{nil, exitOK},
		{[]string{"--until", "5"}, exitInterrupted},
		{[]string{"--count", "5"}, exitInterrupted},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		copying := startConsumer(ctx, s, test.flags...)
		copying.await(t, "first\n")
		interrupt()
		if code := <-copying.ended; code != test.want {
			t.Errorf("%q: exit code %d, want %d\n%s", test.flags, code, test.want, copying.complaint.String())
		}
	}
}

// consumer is a consume command under way.
type consumer struct {
	printed   chan string // what it printed, piece by piece
	text      string      // of that, what the test has taken
	complaint strings.Builder
	said      chan string // the same, piece by piece
	ended     chan exitCode
}

// Write takes what the command prints.
func (c *consumer) Write(piece []byte) (int, error) {
	c.printed <- string(piece)
	return len(piece), nil
}

// complaints takes what a consumer writes to standard error.
type complaints struct{ of *consumer }

func (c complaints) Write(piece []byte) (int, error) {
	c.of.said <- string(piece)
	return c.of.complaint.Write(piece)
}

// awaitComplaint waits until the command has written a line with these words to standard error.
func (c *consumer) awaitComplaint(t *testing.T, words string) {
	t.Helper()
	deadline := time.After(patience)
	for {
		select {
		case piece := <-c.said:
			if strings.Contains(piece, words) {
				return
			}
		case <-deadline:
			t.Fatalf("it never said %q", words)
		}
	}
}

// startConsumer consumes topic orders until ctx ends.
func startConsumer(ctx context.Context, s script, flags ...string) *consumer {
	c := &consumer{printed: make(chan string, 100), said: make(chan string, 100), ended: make(chan exitCode, 1)}
	env := environment{input: strings.NewReader(""), output: c, errorOutput: complaints{c},
		variable: func(name string) string { return s.variables[name] }}
	go func() { c.ended <- run(ctx, env, append([]string{"consume", "orders"}, flags...)) }()
	return c
}

// await waits until the command has printed a text.
func (c *consumer) await(t *testing.T, text string) {
	t.Helper()
	if err := c.read(text); err != nil {
		t.Fatal(err)
	}
}

// read is await, but returns an error if the command ends first.
func (c *consumer) read(text string) error {
	deadline := time.After(patience)
	for c.text != text {
		select {
		case piece := <-c.printed:
			c.text += piece
		case code := <-c.ended:
			c.ended <- code
			if len(c.printed) == 0 {
				return fmt.Errorf("it printed %q instead of %q, and ended with exit code %d\n%s", c.text, text, code, c.complaint.String())
			}
		case <-deadline:
			return fmt.Errorf("it printed %q, and not yet %q", c.text, text)
		}
	}
	return nil
}

func TestVersionIsWhatWasBuilt(t *testing.T) {
	output, err := exec.Command(ringlogtest.Binary(t), "version", "--json").Output()
	if err != nil {
		t.Fatal(err)
	}
	var report versionReport
	if err := json.Unmarshal(output, &report); err != nil || report.Go == "" || report.Platform == "" || report.Version != sourceVersion() {
		t.Errorf("%+v, %v", report, err)
	}
}
