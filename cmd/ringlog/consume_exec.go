package main

// A pipe cannot say whether its reader has finished a job, so `consume --queue --exec` runs a command for each, and its
// exit code decides. Only a failure of the job uses an attempt. If the command cannot run at all, or its output is gone,
// every job would fail, so the run gives the job back and ends.
//
// The command has a process group of its own. An interrupt from the terminal thus lets it finish its job, and a stop
// that has waited long enough reaches its children too.
//
// A job whose lock is lost goes to another worker, and its result no longer counts. Its command is therefore stopped at
// once, and the run goes on with the next job.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/group/share"
	"ringlog/internal/base/pacing"
)

const execHelp = `With --queue, --exec runs a shell command for each job, one at a time, and renews
the job's lock meanwhile. The job goes to its standard input, as it would be
printed; --format '%v' leaves out the newline. The exit code decides:
  0         the job is accepted
  65        it is rejected, and so dead at once
  75        it is postponed by --postpone-delay, which uses no attempt
  others    it has failed, with the end of standard error as the reason

126 and 127, which mean that a program cannot run, use an attempt only once the
command has succeeded for another job. If the command's own program is missing,
or 10 jobs in a row end that way, the job goes back and consume fails.

The environment has RINGLOG_JOB_QUEUE, _TOPIC, _PARTITION, _OFFSET, _ATTEMPT,
_TIMESTAMP and, for a key of up to 4 KiB without a zero byte, _KEY. After an
interrupt the command has 10s to finish. It then gets SIGTERM, and 5s later
SIGKILL, and its job goes back without using an attempt. A second interrupt
sends SIGKILL at once. If consume is killed, so is the command's process group.`

const (
	execShell = "/bin/sh"

	// The exit codes with a meaning. The first two are EX_DATAERR and EX_TEMPFAIL of sysexits.h, the others the shell's.
	execReject, execPostpone        = 65, 75
	execNotExecutable, execNotFound = 126, 127
	// execSignalBase plus a signal's number is the exit code of a shell whose child died of that signal.
	execSignalBase = 128

	// execStopGrace is the time from an interrupt to SIGTERM, and execKillGrace the time from that to SIGKILL.
	execStopGrace, execKillGrace = 10 * time.Second, 5 * time.Second
	// execSignalLag is how much later than the command this process may see a signal that was sent to both.
	execSignalLag = 250 * time.Millisecond
	// execDrainTime is how long children that the command has left behind may keep its input and output open.
	execDrainTime   = time.Second
	execKeyBytesMax = 4 << 10
)

// jobRunner runs the command of --exec.
type jobRunner struct {
	app            *application
	command, queue string
	postponeDelay  time.Duration
	// outputClosed reports whether the reader of standard output has exited.
	outputClosed         func() bool
	stopGrace, killGrace time.Duration
	// hasEnd says that the run has --until or --count.
	hasEnd  bool
	history commandHistory
	// input is the text of the current job.
	input bytes.Buffer
}

func (f consumeFlags) checkExec() error {
	switch {
	case !f.execGiven && f.postponeGiven:
		return usageErrorf("--postpone-delay needs --exec")
	case !f.execGiven:
		return nil
	case f.queue == "":
		return usageErrorf("--exec needs --queue")
	case strings.TrimSpace(f.exec) == "":
		return usageErrorf("--exec is empty, which would accept every job without running it")
	case f.ack != ackAccept:
		return usageErrorf("--ack cannot be used with --exec, whose exit code decides")
	case f.postponeDelay < time.Millisecond || f.postponeDelay > share.DelayMillisMax*time.Millisecond:
		return usageErrorf("--postpone-delay %s must be from 1ms to 7 days", f.postponeDelay)
	}
	complaint, err := exec.Command(execShell, "-n", "-c", f.exec).CombinedOutput() // or every job would fail
	if _, rejected := errors.AsType[*exec.ExitError](err); rejected {
		return usageErrorf("--exec is not a valid shell command: %s", escapeControls(strings.TrimSpace(string(complaint))))
	}
	if err != nil {
		return fmt.Errorf("--exec needs a shell: %w", err)
	}
	return nil
}

// useRunner sends the printed jobs to a command instead of standard output. REQUIRES: openOutput has been called.
func (c *consumeRun) useRunner() {
	pipe := c.pipe
	c.runner = &jobRunner{app: c.app, command: c.exec, queue: c.queue, postponeDelay: c.postponeDelay, stopGrace: execStopGrace, killGrace: execKillGrace,
		hasEnd: c.hasEnd, outputClosed: func() bool { return pipe != nil && isClosed(pipe.poll(0)) }}
	c.pipe, c.sync = nil, nil
	c.output.Reset(&c.runner.input)
}

// run gives the job in r.input to the command, and calls renew about once a second. locked ends when the job's lock is
// lost. An error ends the run.
func (r *jobRunner) run(ctx, locked context.Context, job *kgo.Record, attempt int, renew func()) (verdict, error) {
	defer r.input.Reset()
	if ctx.Err() != nil {
		return givenBack, ctx.Err()
	}
	complaint := &outputTail{output: r.app.errorOutput}
	command := exec.Command(execShell, "-c", r.command)
	command.Stdin, command.Stdout, command.Stderr = &r.input, r.app.written.Writer, complaint
	command.Env = r.environment(job, attempt)
	command.SysProcAttr, command.WaitDelay = jobProcessAttributes(), execDrainTime
	lockLost := false
	announceStop := func() {
		complaint.say(fmt.Sprintf("stopping: waiting up to %s for the command to finish the job at %s; interrupt again to end it now\n", r.stopGrace, nameJobs([]*kgo.Record{job})))
	}
	announceLoss := func() {
		lockLost = true
		complaint.say(fmt.Sprintf("warning: lost the lock of the job at %s; ending its command, because another worker may run the job: %s\n",
			nameJobs([]*kgo.Record{job}), explainLostLock(context.Cause(locked))))
	}
	terminated, err := r.await(ctx, locked, command, renew, announceStop, announceLoss)
	if command.ProcessState == nil {
		return givenBack, fmt.Errorf("cannot start the command of --exec, so its job goes back to the queue: %w", err)
	}
	state := command.ProcessState
	reason := complaint.after(state.String())
	switch code := state.ExitCode(); {
	case lockLost:
		return abandoned, ctx.Err()
	case code == 0 && !terminated: // a command that stops in order on SIGTERM exits with 0 too
		r.history.noteSuccess()
		return verdict{kind: share.Accept}, nil
	case terminated || (code < 0 || code > execSignalBase) && endsWithin(ctx, execSignalLag):
		return givenBack, ctx.Err()
	case code == execPostpone:
		return verdict{kind: share.Postpone, delay: r.postponeDelay}, nil
	case r.outputClosed():
		return givenBack, errReaderExited
	case code == execNotExecutable || code == execNotFound:
		return r.judgeNotRun(job, attempt, state.String(), reason)
	case code == execReject:
		fmt.Fprintf(r.app.errorOutput, "warning: job rejected: %v\n", locate(job, errors.New(state.String())))
		return verdict{kind: share.Reject, reason: reason}, nil
	}
	return r.failed(job, attempt, state.String(), reason), nil
}

// failed reports a failure with the command's exit status, and returns its verdict.
func (r *jobRunner) failed(job *kgo.Record, attempt int, status, reason string) verdict {
	fmt.Fprintf(r.app.errorOutput, "warning: job failed on attempt %d: %v\n", attempt, locate(job, errors.New(status)))
	return verdict{kind: share.Release, reason: reason}
}

// await starts the command and waits for its end. terminated says that it had to be stopped after ctx or locked had
// ended. It calls announceStop when ctx ends and announceLoss when locked ends, and waits for both calls.
func (r *jobRunner) await(ctx, locked context.Context, command *exec.Cmd, renew, announceStop, announceLoss func()) (terminated bool, err error) {
	guard, err := startJobGuard()
	if err != nil {
		return false, err
	}
	defer guard.dismiss()
	runtime.LockOSThread() // the signal for the parent's death is tied to the thread that starts the command
	defer runtime.UnlockOSThread()
	if err := command.Start(); err != nil {
		return false, err
	}
	guard.protect(command.Process.Pid)
	exited := make(chan error, 1)
	go func() { exited <- command.Wait() }()
	renewals := time.NewTicker(commitInterval)
	defer renewals.Stop()
	var terminate, kill <-chan time.Time
	var interrupted time.Time
	var announcing sync.WaitGroup
	defer announcing.Wait()
	signals := make(chan os.Signal, 1)
	defer signal.Stop(signals)
	for interrupt, loss := ctx.Done(), locked.Done(); ; {
		select {
		case err := <-exited:
			if terminated {
				_ = syscall.Kill(-command.Process.Pid, syscall.SIGKILL) // children must not go on with a job that goes back
			}
			return terminated, err
		case <-renewals.C:
			renew()
		case <-loss:
			loss = nil
			renewals.Stop()
			if !terminated {
				terminate = time.After(0)
			}
			announcing.Go(announceLoss)
		case <-interrupt:
			interrupt, interrupted = nil, time.Now()
			if terminate == nil { // otherwise the lock is lost, and the command is ending already
				terminate = time.After(r.stopGrace)
				announcing.Go(announceStop) // a blocked output must not hold up the signals
			}
			for _, s := range r.app.stopSignals {
				signal.Notify(signals, s)
			}
		case <-signals:
			if time.Since(interrupted) > execSignalLag { // otherwise it is the first one, sent to the process and to its group
				terminated, kill = true, time.After(0)
			}
		case <-terminate:
			terminated, kill = true, time.After(r.killGrace)
			_ = syscall.Kill(-command.Process.Pid, syscall.SIGTERM) // it fails only if all have exited
		case <-kill:
			_ = syscall.Kill(-command.Process.Pid, syscall.SIGKILL)
		}
	}
}

// explainLostLock puts the codes of both protocols into words. None of them tells the usual causes apart.
func explainLostLock(cause error) string {
	for _, code := range []error{client.ErrLockLost, kerr.InvalidRecordState, kerr.InvalidShareSessionEpoch, kerr.ShareSessionNotFound,
		kerr.NotLeaderForPartition, kerr.FencedLeaderEpoch} {
		if errors.Is(cause, code) {
			return "the lock expired, the connection closed, or the partition changed its leader"
		}
	}
	return escapeControls(cause.Error())
}

func endsWithin(ctx context.Context, limit time.Duration) bool {
	return pacing.Sleep(ctx, limit) != nil
}

func (r *jobRunner) environment(job *kgo.Record, attempt int) []string {
	const prefix = "RINGLOG_JOB_"
	// This process may itself be the command of a job, whose key must not stand in for a missing one.
	variables := slices.DeleteFunc(slices.Clone(r.app.environ), func(variable string) bool { return strings.HasPrefix(variable, prefix+"KEY=") })
	variables = append(variables,
		prefix+"QUEUE="+r.queue,
		prefix+"TOPIC="+job.Topic,
		prefix+"PARTITION="+strconv.Itoa(int(job.Partition)),
		prefix+"OFFSET="+strconv.FormatInt(job.Offset, 10),
		prefix+"ATTEMPT="+strconv.Itoa(attempt),
		prefix+"TIMESTAMP="+strconv.FormatInt(job.Timestamp.UnixMilli(), 10))
	if job.Key != nil && len(job.Key) <= execKeyBytesMax && !bytes.Contains(job.Key, []byte{0}) {
		variables = append(variables, prefix+"KEY="+string(job.Key))
	}
	return variables
}

// outputTail passes text on, and keeps its end.
type outputTail struct {
	writing sync.Mutex // guards output
	output  io.Writer
	tail    []byte
}

// say passes on text that is not the command's.
func (t *outputTail) say(text string) {
	t.writing.Lock()
	defer t.writing.Unlock()
	_, _ = io.WriteString(t.output, text)
}

// Write never fails, because a job must not fail for want of a log.
func (t *outputTail) Write(text []byte) (int, error) {
	t.say(string(text))
	t.tail = append(t.tail, text...)
	t.tail = slices.Delete(t.tail, 0, max(len(t.tail)-2*share.ReasonBytesMax, 0))
	return len(text), nil
}

// after returns the heading and as much of the end as fits into a reason, on one line.
func (t *outputTail) after(heading string) string {
	text := strings.Join(strings.Fields(string(t.tail)), " ")
	if text == "" {
		return heading
	}
	heading += ": "
	return heading + strings.ToValidUTF8(text[max(len(heading)+len(text)-share.ReasonBytesMax, 0):], "")
}
