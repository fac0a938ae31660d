package main

import (
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// Memory is bounded if produce stops reading while the broker acknowledges nothing.
func TestProduceStopsReadingWhileTheBrokerStalls(t *testing.T) {
	t.Parallel()
	testenv.WithGrowingTimeout(t, 4*time.Second, func(timeout time.Duration) error { return produceToStalledBroker(t, timeout) })
}

func produceToStalledBroker(t *testing.T, timeout time.Duration) error {
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	script{}.execute(t, nil, "topic", "create", "large", "-b", broker.Address)
	command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), "produce", "large", "-b", broker.Address, "--timeout", timeout.String())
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
	err = command.Wait()
	if lines == 0 {
		return fmt.Errorf("produce ended before it read a line: %v", err)
	}
	if command.ProcessState.ExitCode() != int(exitUnreachable) || lines > 100 {
		t.Errorf("produce read %d lines of 900 KB and ended with %v", lines, err)
	}
	return nil
}
