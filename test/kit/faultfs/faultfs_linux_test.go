package faultfs

import (
	"os/exec"
	"syscall"
	"testing"
)

const noNamespace = "this test needs root with permission to create a mount namespace: %v"

func TestCleanupDoesNotWaitForOtherMountNamespaces(t *testing.T) {
	holder := exec.CommandContext(t.Context(), "sleep", "60")
	holder.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	t.Run("mount", func(t *testing.T) {
		New(t)
		if err := holder.Start(); err != nil {
			t.Skipf(noNamespace, err)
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
