package main

import (
	"bufio"
	"context"
	"io"
	"slices"
	"testing"
	"time"

	"ringlog/extension"
	"ringlog/server/servertest"
)

func TestJobsAreAcceptedRetriedAndRejected(t *testing.T) {
	broker := servertest.Start(t, servertest.Options{})
	for _, job := range []string{"640", "busy", "huge"} {
		if _, err := broker.Server(1).Log().Append(t.Context(), "images", 0, extension.Record{Value: []byte(job)}); err != nil {
			t.Fatal(err)
		}
	}
	ctx, stop := context.WithTimeout(t.Context(), 3*time.Minute)
	defer stop()
	reader, writer := io.Pipe()
	go func() { writer.CloseWithError(work(ctx, broker.NativeAddrs(), writer)) }()
	want := []string{"640, attempt 1: <nil>", "busy, attempt 1: <nil>", "busy, attempt 1: the job was postponed", "huge, attempt 1: the width is not a number"}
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
