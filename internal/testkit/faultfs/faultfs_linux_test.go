package faultfs

import (
	"os/exec"
	"syscall"
	"testing"
)

func TestCleanupDoesNotWaitForOtherMountNamespaces(t *testing.T) {
	holder := exec.CommandContext(t.Context(), "sleep", "60")
	holder.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	t.Run("mount", func(t *testing.T) {
		New(t)
		if err := holder.Start(); err != nil {
			t.Skipf("cannot create a mount namespace: %v; %s", err, remedy)
		}
	})
	if holder.Process == nil {
		return
	}
	_ = holder.Process.Kill() // Wait reports whether it was still running
	if holder.Wait() == nil {
		t.Error("the cleanup waited until the other namespace had ended")
	}
}
