package coord_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"ringlog/group/coord"
)

func TestOnlyUnexpectedFailuresOfTheLogAreErrors(t *testing.T) {
	for _, c := range []struct {
		cause, response error
		level           string
	}{
		{fmt.Errorf("%w: it has moved", coord.ErrNotCoordinator), coord.ErrNotCoordinator, "level=WARN"},
		{fmt.Errorf("%w: a replica restarts", coord.ErrUnavailable), coord.ErrUnavailable, "level=WARN"},
		{errors.New("the disk is full"), coord.ErrUnavailable, "level=ERROR"},
	} {
		var log strings.Builder
		s := newScene(t, coord.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		s.runtime.Lead(0, 1)
		s.until(0, &read{})
		s.log.hold()
		pending := s.ask(0, &add{1})
		<-s.log.appended
		s.log.release(0, c.cause)
		if err := s.wait(pending).err; !errors.Is(err, c.response) || strings.Count(log.String(), "level=") != 1 || !strings.Contains(log.String(), c.level) {
			t.Errorf("%v: got %v and the log %q", c.cause, err, &log)
		}
	}
}

func TestCoordinatorThatStaysUnavailableIsAnError(t *testing.T) {
	const warnings = 19
	var log strings.Builder
	s := newScene(t, coord.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	s.runtime.Lead(0, 1)
	s.log.hold()
	for range warnings + 1 {
		s.until(0, &read{})
		pending := s.ask(0, &add{1})
		<-s.log.appended
		s.log.release(0, coord.ErrNotCoordinator)
		if err := s.wait(pending).err; !errors.Is(err, coord.ErrNotCoordinator) || errors.Is(err, coord.ErrUnavailable) {
			t.Fatalf("the response is %v", err)
		}
	}
	if strings.Count(log.String(), "level=WARN") != warnings || strings.Count(log.String(), "level=ERROR") != 1 {
		t.Errorf("want %d warnings and then an error:\n%s", warnings, &log)
	}
}
