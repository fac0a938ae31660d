//go:build unix

package logqueue

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// logAndPanic queues more than a pipe holds.
func logAndPanic() {
	defer FlushOnPanic()
	log := New(os.Stderr, text).Logger()
	log.Info(strings.Repeat("x", 2<<20))
	log.Error("last")
	panic("deliberate")
}

func TestAPanicFlushesTheLogAndEndsTheProcess(t *testing.T) {
	if os.Getenv("CRASH") != "" {
		go logAndPanic()
		select {}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	run := func(stderr *os.File) {
		child := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env, child.Stderr = append(os.Environ(), "CRASH=1", "GOTRACEBACK=single"), stderr
		if err := child.Run(); child.ProcessState.ExitCode() != 2 {
			t.Fatalf("the process ended with %v, not by its panic", err)
		}
	}
	file, err := os.Create(t.TempDir() + "/log")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	run(file)
	log, _ := os.ReadFile(file.Name())
	if _, trace, found := strings.Cut(string(log), "msg=last\npanic: deliberate"); !found || !strings.Contains(trace, "logAndPanic") {
		t.Errorf("the log ends with:\n%s", log[max(len(log)-1000, 0):])
	}
	unread, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer unread.Close()
	defer pipe.Close()
	run(pipe)
}
