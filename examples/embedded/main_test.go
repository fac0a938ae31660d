package main

import (
	"errors"
	"io"
	"strings"
	"testing"

	"ringlog/extension"
)

func TestNotesSurviveARestart(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []struct{ note, want string }{{"first", "0 first\n"}, {"second", "0 first\n1 second\n"}} {
		var out strings.Builder
		if err := run(t.Context(), dir, step.note, &out); err != nil || out.String() != step.want {
			t.Fatalf("got %q, %v; want %q", out.String(), err, step.want)
		}
	}
}

func TestEnvironmentConfiguresTheBroker(t *testing.T) {
	t.Setenv("KAFKA_AUTO_CREATE_TOPICS_ENABLE", "false")
	if err := run(t.Context(), t.TempDir(), "note", io.Discard); !errors.Is(err, extension.ErrNotFound) {
		t.Errorf("got %v, want a missing topic", err)
	}
}
