package main

import (
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"ringlog/internal/testkit/ringlogtest"
)

// Memory is bounded if produce stops reading while the broker acknowledges nothing.
func TestProduceStopsReadingWhileTheBrokerStalls(t *testing.T) {
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	script{}.execute(t, nil, "topic", "create", "large", "-b", broker.Address)
	command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), "produce", "large", "-b", broker.Address, "--timeout", "4s")
	command.Stderr = t.Output()
	input, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(broker.PID(), syscall.SIGCONT)
	line, lines := fmt.Sprintln(strings.Repeat("x", 900_000)), 0
	for ; lines < 1000; lines++ {
		if _, err := io.WriteString(input, line); err != nil {
			break
		}
		if err := syscall.Kill(broker.PID(), syscall.SIGSTOP); err != nil { // it has connected by now
			t.Fatal(err)
		}
	}
	input.Close()
	if err := command.Wait(); command.ProcessState.ExitCode() != int(exitUnreachable) || lines > 100 {
		t.Errorf("produce read %d lines of 900 KB and ended with %v", lines, err)
	}
}
