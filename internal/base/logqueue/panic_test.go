//go:build unix

package logqueue

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// lateOutput passes lines to standard error only while its queue is being flushed.
type lateOutput struct{ queue *Queue }

func (o *lateOutput) Write(line []byte) (int, error) {
	for flushing := false; !flushing; runtime.Gosched() {
		o.queue.mu.Lock()
		flushing = o.queue.progress != nil
		o.queue.mu.Unlock()
	}
	return os.Stderr.Write(line)
}

func logAndPanic(late bool) {
	defer FlushOnPanic()
	if output := new(lateOutput); late {
		output.queue = New(output, text)
		output.queue.Logger().Error("last")
	} else {
		New(os.Stderr, text).Logger().Error("last")
	}
	panic("deliberate")
}

func TestAPanicFlushesTheLogAndEndsTheProcess(t *testing.T) {
	if output := os.Getenv("CRASH"); output != "" {
		go logAndPanic(output == "late")
		select {}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	run := func(output string, stderr *os.File) {
		child := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env, child.Stderr = append(os.Environ(), "CRASH="+output, "GOTRACEBACK=single"), stderr
		if err := child.Run(); child.ProcessState.ExitCode() != 2 {
			t.Fatalf("the process ended with %v, not by its panic", err)
		}
	}
	file, err := os.Create(t.TempDir() + "/log")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	run("late", file)
	log, _ := os.ReadFile(file.Name())
	if _, trace, found := strings.Cut(string(log), "msg=last\npanic: deliberate"); !found || !strings.Contains(trace, "logAndPanic") {
		t.Errorf("the log is:\n%s", log)
	}
	unread, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer unread.Close()
	defer pipe.Close()
	descriptor := int(pipe.Fd())
	for err = syscall.SetNonblock(descriptor, true); err == nil; {
		_, err = syscall.Write(descriptor, make([]byte, 4096))
	}
	if err := syscall.SetNonblock(descriptor, false); err != nil {
		t.Fatal(err)
	}
	run("full", pipe)
}
