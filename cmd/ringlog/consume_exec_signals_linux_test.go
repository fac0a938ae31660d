package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/ringlogtest"
)

func TestCommandEndsWithItsWorker(t *testing.T) {
	t.Parallel()
	overBothProtocols(t, map[string]func(consumeSite){"killed": commandDiesWithAKilledWorker, "interrupted": interruptNamesTheAwaitedJob})
}

func TestCommandEndsWithItsLock(t *testing.T) {
	t.Parallel()
	overBothProtocols(t, map[string]func(consumeSite){"frozen": frozenWorkerEndsItsCommand})
}

func frozenWorkerEndsItsCommand(s consumeSite) {
	s.run(exitOK, "", "config set group TOPIC share.record.lock.duration.ms=5000")
	worker, output := s.startStubbornJob()
	s.check(worker.Process.Signal(syscall.SIGSTOP))
	s.expect("consume TOPIC --queue TOPIC -n 1", "a\n") // once the lock has expired
	s.run(exitOK, "b\n", "produce TOPIC -p 1")
	s.check(worker.Process.Signal(syscall.SIGCONT))
	var warnings string
	for {
		line, err := output.ReadString('\n')
		s.check(err)
		if line == "begun\n" { // the next job
			break
		}
		warnings += line
	}
	requireAll(s.t, warnings, "lost the lock of the job at offset 0 of "+s.topic+", partition 1", "the lock expired")
	if strings.Contains(warnings, "did not confirm") {
		s.t.Errorf("the loss is reported twice: %s", warnings)
	}
	s.check(worker.Process.Kill())
	_ = worker.Wait()            // reports the signal
	_, err := io.ReadAll(output) // a survivor of the first command would keep it open
	s.check(err)
}

// startStubbornJob returns a worker process whose command and its child ignore SIGTERM. The output of all three ends
// when the last of them has exited.
func (s consumeSite) startStubbornJob() (worker *exec.Cmd, output *bufio.Reader) {
	s.run(exitOK, "a\n", "produce TOPIC -p 1")
	reader, writer, err := os.Pipe()
	s.check(err)
	s.t.Cleanup(func() { reader.Close() })
	s.check(reader.SetReadDeadline(time.Now().Add(patience)))
	worker = exec.CommandContext(s.t.Context(), ringlogtest.Binary(s.t), s.arguments(s.execLine(`trap '' TERM; (echo begun >&2; exec sleep 600) & wait`))...)
	worker.Stdout, worker.Stderr = writer, writer
	s.check(worker.Start())
	s.check(writer.Close())
	output = bufio.NewReader(reader)
	line, err := output.ReadString('\n')
	s.check(err)
	expect(s.t, "the first line", line, "begun\n")
	return worker, output
}

func commandDiesWithAKilledWorker(s consumeSite) {
	worker, output := s.startStubbornJob()
	s.check(worker.Process.Kill())
	_ = worker.Wait() // reports the signal
	_, err := io.ReadAll(output)
	s.check(err)
}

func interruptNamesTheAwaitedJob(s consumeSite) {
	worker, output := s.startStubbornJob()
	s.check(worker.Process.Signal(syscall.SIGINT))
	line, err := output.ReadString('\n')
	s.check(err)
	requireAll(s.t, line, "waiting up to 10s", "offset 0 of "+s.topic+", partition 1", "interrupt again")
	s.check(worker.Process.Kill())
	_ = worker.Wait() // reports the signal
}

func TestSecondSignalEndsTheCommand(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	app := &application{written: &watchedOutput{Writer: signalOnWrite(cancel)}}
	app.errorOutput, app.environ, app.stopSignals = io.Discard, os.Environ(), []os.Signal{syscall.SIGWINCH} // harmless for other tests
	finished, finish := context.WithTimeout(t.Context(), patience)
	defer finish()
	go func() {
		for again := time.Tick(execSignalLag); finished.Err() == nil; <-again {
			_ = syscall.Kill(os.Getpid(), syscall.SIGWINCH)
		}
	}()
	runner := jobRunner{app: app, command: "trap '' TERM; echo; sleep 1000", stopGrace: patience, outputClosed: func() bool { return false }}
	if got, err := runner.run(ctx, t.Context(), new(kgo.Record), 1, func() {}); got != givenBack || err != context.Canceled || finished.Err() != nil {
		t.Errorf("%+v, %v; waited for the grace period: %t", got, err, finished.Err() != nil)
	}
}

func TestFailedAcknowledgementNamesItsJobs(t *testing.T) {
	var failed failedAcks
	jobs := []*kgo.Record{{Topic: "t", Offset: 4}, {Topic: "t", Offset: 5}, {Topic: "t", Partition: 1, Offset: 7}, {Topic: "t", Partition: 2, Offset: 9}}
	failed.note(nil, kgo.ShareAckResults{{Topic: "t", Err: kerr.InvalidRecordState}, {Topic: "t", Partition: 1}, {Topic: "t", Partition: 2, Err: kerr.InvalidRecordState}})
	if err := failed.take(jobs); err == nil || !strings.HasPrefix(err.Error(), "offset 9 of t, partition 2; offsets 4 to 5 of t, partition 0: INVALID_RECORD_STATE") {
		t.Errorf("the failure is %v", err)
	}
	if err := failed.take(jobs); err != nil {
		t.Errorf("the failure is reported again: %v", err)
	}
}
