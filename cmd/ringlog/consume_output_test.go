package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// unsyncableFile takes writes, and fails to fsync them.
type unsyncableFile struct{ *os.File }

func (unsyncableFile) Sync() error { return syscall.EIO }

func TestConsumeConfirmsNothingThatFsyncLost(t *testing.T) {
	t.Parallel()
	into := func(flag string) func(consumeSite) {
		return func(s consumeSite) {
			s.run(exitOK, numberLines(1, 5), "produce TOPIC -p 0")
			file, err := os.Create(filepath.Join(s.t.TempDir(), "output"))
			s.check(err)
			defer file.Close()
			line := "consume TOPIC -n 5 " + flag + " TOPIC"
			_, wait := s.start(unsyncableFile{file}, line)
			if code, complaint := wait(); code == exitOK || !strings.Contains(complaint, syscall.EIO.Error()) {
				s.t.Fatalf("exit code %d: %s", code, complaint)
			}
			output, _ := s.run(exitOK, "", line)
			if got := slices.Sorted(slices.Values(strings.Fields(output))); !slices.Equal(got, strings.Fields(numberLines(1, 5))) {
				s.t.Errorf("the next run printed %v", got)
			}
		}
	}
	overBothProtocols(t, map[string]func(consumeSite){"group": into("--group"), "queue": into("--queue")})
}

// blockedOutput is a terminal whose output is suspended.
type blockedOutput struct {
	onWrite func()
	resume  chan struct{}
}

func (o blockedOutput) Write(p []byte) (int, error) {
	o.onWrite()
	<-o.resume
	return len(p), nil
}

func TestQueueWorkerEndsWhileItsOutputIsBlocked(t *testing.T) {
	t.Parallel()
	overBothProtocols(t, map[string]func(consumeSite){"queue": func(s consumeSite) {
		if s.protocol == "" {
			s.t.Skip("only the native worker prints on a goroutine of its own")
		}
		s.run(exitOK, "1\n", "produce TOPIC -p 0")
		const line = "consume TOPIC -n 1 --queue TOPIC"
		writing := make(chan struct{})
		output := blockedOutput{sync.OnceFunc(func() { close(writing) }), make(chan struct{})}
		defer close(output.resume)
		interrupt, wait := s.start(output, line)
		select {
		case <-writing:
		case <-time.After(patience):
			s.t.Fatal("nothing was printed")
		}
		interrupt()
		if code, complaint := wait(); code != exitFailed || !strings.Contains(complaint, errOutputBlocked.Error()) {
			s.t.Fatalf("exit code %d: %s", code, complaint)
		}
		if printed, _ := s.run(exitOK, "", line); printed != "1\n" {
			s.t.Errorf("the next run printed %q", printed)
		}
	}})
}
