package store

import (
	"os/exec"
	"syscall"
	"testing"
)

// A child with Pdeathsig gets that signal when the thread that started it ends, and the engine may borrow that thread.
func TestCloseSparesChildProcesses(t *testing.T) {
	dir := t.TempDir()
	var children []*exec.Cmd
	for range 10 {
		child := exec.CommandContext(t.Context(), "sleep", "3600")
		child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		started := make(chan error)
		go func() { started <- child.Start() }() // not on the main thread, which never ends
		if err := <-started; err != nil {
			t.Fatal(err)
		}
		children = append(children, child)
		s, err := Open(t.Context(), dir, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for i, child := range children {
		_ = child.Process.Signal(syscall.SIGTERM)
		_ = child.Wait() // reports the signal
		if signal := child.ProcessState.Sys().(syscall.WaitStatus).Signal(); signal != syscall.SIGTERM {
			t.Errorf("child %d ended with signal %q before the test stopped it", i, signal)
		}
	}
}
