package main

import (
	"bufio"
	"context"
	"io"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

// The broker is killed under a watch and comes back: the watch says each once, goes on, and ends without a failure when it is interrupted.
func TestAWatchOutlivesARestart(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	ask := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	succeed(t, ask, "", "topic", "create", "orders")
	succeed(t, ask, "a\nb\n", "produce", "orders")
	succeed(t, ask, "", "group", "reset", "billing", "--topic", "orders", "--to", "beginning", "--execute")

	ctx, interrupt := context.WithTimeout(t.Context(), patience)
	defer interrupt()
	reader, writer := io.Pipe()
	ended := make(chan exitCode, 1)
	go func() {
		ended <- run(ctx, environment{input: strings.NewReader(""), output: writer, errorOutput: writer, variable: func(name string) string { return ask.variables[name] }},
			[]string{"lag", "billing", "--watch", "--interval", "20ms"})
		writer.Close()
	}()
	screen := bufio.NewScanner(reader)
	var complaints []string
	await := func(start string) {
		t.Helper()
		for screen.Scan() {
			line := screen.Text()
			if strings.Contains(line, "broker") {
				complaints = append(complaints, line)
			}
			if strings.HasPrefix(line, start) {
				return
			}
		}
		t.Fatalf("the watch ended before %q, and said %q", start, complaints)
	}
	await("billing  orders  0          2 ")
	broker.Kill()
	await("no broker answers at " + broker.Address)
	broker.Restart()
	await("a broker answers again")
	await("billing  orders  0          2 ")
	interrupt()
	for screen.Scan() { // what it was about to say
	}
	if code := <-ended; code != exitOK || len(complaints) != 2 {
		t.Errorf("exit code %d; it said %q", code, complaints)
	}
}
