package main

// A process cannot exit, or close its pipes, while one of its threads waits for a hung disk. So doctor runs in a child
// process, which sends its output and exit code as messages. The parent exits without it, and the child ends when the
// disk returns.

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"time"
)

const (
	// childName is the child's argv[0].
	childName = "ringlog-doctor"
	// childExitTimeout is how long the parent waits to reap a child that has sent its exit code.
	childExitTimeout = time.Second
)

type childMessage struct {
	Output, ErrorOutput []byte
	Exit                *exitCode
}

// childStream is the child's standard output or standard error.
type childStream struct {
	parent  io.Writer
	isError bool
}

func (s childStream) Write(data []byte) (int, error) {
	message := childMessage{Output: data}
	if s.isError {
		message = childMessage{ErrorOutput: data}
	}
	return len(data), json.NewEncoder(s.parent).Encode(message)
}

// runProcess is run for a real process with these os.Args.
func runProcess(ctx context.Context, env environment, argv []string) exitCode {
	arguments := argv[1:]
	if argv[0] == childName {
		parent := env.output
		env.output, env.errorOutput = childStream{parent, false}, childStream{parent, true}
		code := run(ctx, env, arguments)
		_ = json.NewEncoder(parent).Encode(childMessage{Exit: &code}) // fails only if the parent is gone
		return code
	}
	if runsDoctor(env, arguments) {
		if code, started := runInChild(ctx, env, arguments); started {
			return code
		}
	}
	return run(ctx, env, arguments)
}

// runsDoctor asks the command tree, because flags and their values may precede the command.
func runsDoctor(env environment, arguments []string) bool {
	if !slices.Contains(arguments, "doctor") { // other commands need not build the tree twice
		return false
	}
	command, _, err := newRoot(&application{environment: env}).Find(arguments)
	return err == nil && command.CommandPath() == "ringlog doctor"
}

func runInChild(ctx context.Context, env environment, arguments []string) (code exitCode, started bool) {
	path, err := os.Executable()
	if err != nil {
		return 0, false
	}
	child := exec.CommandContext(ctx, path, arguments...)
	child.Args[0], child.Env = childName, append(slices.Clone(env.environ), fmt.Sprint("COLUMNS=", env.columns))
	child.Stdin, child.Stderr = env.input, io.MultiWriter(env.errorOutput) // through a pipe, so that it does not hold ours open
	messages, err := child.StdoutPipe()
	if err != nil || child.Start() != nil {
		return 0, false
	}
	defer context.AfterFunc(ctx, func() { _ = messages.Close() })()
	code, err = relayChild(messages, env)
	reaped := make(chan error, 1)
	go func() { reaped <- child.Wait() }()
	select {
	case <-reaped:
	case <-time.After(childExitTimeout):
	}
	if ctx.Err() != nil {
		return exitInterrupted, true
	}
	if err != nil {
		fmt.Fprintln(env.errorOutput, "ringlog:", err)
	}
	return code, true
}

func relayChild(messages io.Reader, env environment) (exitCode, error) {
	for decoder := json.NewDecoder(messages); ; {
		var m childMessage
		switch err := decoder.Decode(&m); {
		case err != nil:
			return exitFailed, fmt.Errorf("the checks ended without a result: %w", err)
		case m.Exit != nil:
			return *m.Exit, nil
		case len(m.Output) == 0:
			_, _ = env.errorOutput.Write(m.ErrorOutput)
		default:
			if _, err := env.output.Write(m.Output); err != nil {
				return exitFailed, fmt.Errorf("writing the report: %w", err)
			}
		}
	}
}
