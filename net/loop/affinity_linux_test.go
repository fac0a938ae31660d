package loop

import (
	"errors"
	"syscall"
	"testing"
)

func TestStartupFailsIfALoopCannotBePinned(t *testing.T) {
	if _, err := startEngine(Options{LoopCount: 2, CPUs: []int{8191}}); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("got %v, want EINVAL", err)
	}
}
