package devcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

func TestNodeOutlivesTheThreadThatLaunchedIt(t *testing.T) {
	n := &Node{Argv: []string{"sleep", "600"}, Log: filepath.Join(t.TempDir(), "log")}
	thread, launched := os.Getpid(), make(chan error)
	for thread == os.Getpid() { // the main thread never exits
		go func() {
			runtime.LockOSThread() // the thread exits with the goroutine
			var err error
			if thread = syscall.Gettid(); thread != os.Getpid() {
				err = n.Launch()
			}
			launched <- err
		}()
		if err := <-launched; err != nil {
			t.Fatal(err)
		}
	}
	err := Await(t.Context(), "the thread to exit", func(context.Context) error {
		if _, err := os.Stat(fmt.Sprint("/proc/self/task/", thread)); err == nil {
			return errors.New("it is running")
		}
		return nil
	})
	if stopped := n.Stop(); err != nil || !strings.Contains(fmt.Sprint(stopped), "terminated") {
		t.Errorf("the node did not run until it was stopped: %v, %v", stopped, err)
	}
}
