package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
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
