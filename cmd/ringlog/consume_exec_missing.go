package main

// The exit codes 126 and 127 say that the shell could not run some program. If that is the fault of the command or of
// this machine, every job would fail, so none may lose an attempt. If it is the fault of one job, that job must die and
// stop no worker. Only the results of other jobs tell the two apart.

import (
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/group/share"
)

const (
	// execSuspectsMax is the number of jobs in a row with these exit codes at which the command is at fault.
	execSuspectsMax = 10
	// execSuspectDelay is how long such a job waits while it is not known who is at fault.
	execSuspectDelay = time.Second
)

// execProgram matches a command that begins with the plain name of a program.
var execProgram = regexp.MustCompile(`^\s*([\w./+-]+)(\s*$|\s*[;|<>&]|\s+[^\s(])`)

type jobPosition struct {
	topic     string
	partition int32
	offset    int64
}

// commandHistory is what a run has learned about its command.
type commandHistory struct {
	succeeded bool
	// suspects has the attempts of the jobs that have exited with 126 or 127 since the last success.
	suspects map[jobPosition]int
}

func (h *commandHistory) noteSuccess() { h.succeeded, h.suspects = true, nil }

// blamesCommand notes a job that has exited with 126 or 127. A run with an end cannot wait for another job to decide.
func (h *commandHistory) blamesCommand(job jobPosition, attempt int, hasEnd bool) bool {
	if h.succeeded && attempt > 1 { // the retries of bad jobs can come in a row
		return false
	}
	if h.suspects == nil {
		h.suspects = map[jobPosition]int{}
	}
	stuck := !h.succeeded && h.suspects[job] == attempt // no other worker has failed it meanwhile
	h.suspects[job] = attempt
	return len(h.suspects) >= execSuspectsMax || stuck && hasEnd
}

// judgeNotRun returns the verdict on a job that has exited with 126 or 127. An error ends the run.
func (r *jobRunner) judgeNotRun(job *kgo.Record, attempt int, status, reason string) (verdict, error) {
	blamed := r.history.blamesCommand(jobPosition{job.Topic, job.Partition, job.Offset}, attempt, r.hasEnd)
	switch {
	case blamed || r.lacksProgram():
		return givenBack, &failure{exitFailed, fmt.Errorf("cannot run the command of --exec: %s", escapeControls(reason)),
			"the job goes back to the queue; check the command's name, its permissions and PATH"}
	case r.history.succeeded:
		return r.failed(job, attempt, status, reason), nil
	}
	fmt.Fprintf(r.app.errorOutput, "warning: job postponed, because the command has not yet succeeded for any job: %v\n", locate(job, errors.New(status)))
	return verdict{kind: share.Postpone, delay: execSuspectDelay}, nil
}

// lacksProgram reports whether the command begins with a program that cannot run.
func (r *jobRunner) lacksProgram() bool {
	match := execProgram.FindStringSubmatch(r.command)
	if match == nil {
		return false
	}
	if strings.Contains(match[1], "/") { // "command -v" may accept a file that is not executable
		_, err := exec.LookPath(match[1])
		return err != nil
	}
	search := exec.Command(execShell, "-c", `command -v -- "$0"`, match[1])
	search.Env = r.app.environ
	return search.Run() != nil && search.ProcessState != nil
}
