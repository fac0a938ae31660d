package main

import (
	"bufio"
	"context"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/internal/testkit/ringlogtest"
)

func TestMain(m *testing.M) { ringlogtest.Main(m) }

func TestDocumentedSession(t *testing.T) {
	t.Chdir("../..") // the broker is built in its own module
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	for _, line := range []string{"topic create images", "queue reset resizer --topic images --to start --execute", "produce images"} {
		command := exec.Command(ringlogtest.Binary(t), append(strings.Fields(line), "--brokers", broker.Address)...)
		command.Stdin = strings.NewReader("640\nbusy\nhuge\n")
		if output, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, output)
		}
	}
	ctx, stop := context.WithTimeout(t.Context(), 3*time.Minute)
	defer stop()
	reader, writer := io.Pipe()
	go func() { writer.CloseWithError(work(ctx, []string{address}, writer)) }()
	want := []string{"640, attempt 1: <nil>", "busy, attempt 1: the image store is busy", "busy, attempt 2: <nil>", "huge, attempt 1: the width is not a number"}
	var got []string
	lines := bufio.NewScanner(reader)
	for lines.Scan() {
		if got = append(got, lines.Text()); len(got) == len(want) {
			stop()
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) || lines.Err() != nil {
		t.Errorf("got %q, %v", got, lines.Err())
	}
}
