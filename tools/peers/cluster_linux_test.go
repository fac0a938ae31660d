package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestAnOutageIsTimedOnlyOnceTheNodeHasStopped(t *testing.T) {
	log, err := os.Create(t.TempDir() + "/log")
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{log: log}
	c.alive, c.terminate = context.WithCancelCause(t.Context())
	defer c.stop()
	if err := c.spawn(log, "sleep", "600"); err != nil {
		t.Fatal(err)
	}
	for range 200 {
		err := c.interrupt(t.Context(), 0, syscall.SIGSTOP, func() error {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", c.target.PIDs[0]))
			if err == nil && !strings.Contains(string(status), ") T ") {
				return fmt.Errorf("the node has not stopped: %s", status)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
